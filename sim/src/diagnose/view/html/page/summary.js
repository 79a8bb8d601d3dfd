// The parts of the page that never change: the heading, the failure and the notices.

function showSummary(store) {
  const { trace } = store;
  document.title = `${trace.scenario} seed ${trace.seed}: ${trace.outcome}`;
  $("scenario").textContent = trace.scenario;
  $("seed").textContent = `seed ${trace.seed}`;
  $("outcome").textContent = trace.outcome;
  $("outcome").className = trace.outcome;
  $("plan").textContent = trace.plan;
  if (trace.failure) {
    showFailureText(store);
  }
  showNotices(trace);
}

function showFailureText(store) {
  const { failure, outcome } = store.trace;
  const { title, detail } = failure;
  const text = detail.startsWith(title) ? detail.slice(title.length + 1) : detail;
  $("failure-title").textContent = title.startsWith(outcome) ? title : `${outcome}: ${title}`;
  $("failure-detail").append(...withLinks(store, text));
  $("failure").hidden = false;
}

// Turns record numbers into links. They appear as `record 7`, or as `7 to 9` at the start of a line.
function withLinks(store, text) {
  // Splitting at a capturing group puts the matches at the odd positions.
  const mapMatches = (whole, pattern, map) =>
    whole.split(pattern).flatMap((part, position) => (position % 2 === 1 ? map(part) : part));
  const link = (digits) => linkTo(store, selectionOfRecord(store.trace, Number(digits)), digits);
  return mapMatches(text, /(\brecord \d+|^ *\d+ to \d+)/m, (mention) => mapMatches(mention, /(\d+)/, link));
}

function showNotices(trace) {
  const notices = [];
  if (trace.left_out > 0) {
    notices.push(`${trace.left_out} message, task, file and debug events far from the failure were omitted `
      + "to limit the page size. To see them, export the page with --time.");
  }
  if (trace.selected) {
    notices.push("This page shows a filtered subset of the run.");
  }
  $("notice").hidden = notices.length === 0;
  $("notice").textContent = notices.join(" ");
}
