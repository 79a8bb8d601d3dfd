// The detail pane, which describes the selection.

function showDetail(store) {
  store.subscribe((state, previous) => {
    if (state.selection !== previous.selection || state.filter !== previous.filter) {
      $("chosen").replaceChildren(...describeSelection(store));
    }
  });
}

function describeSelection(store) {
  const { trace, listing } = store;
  const { event, missingRecord } = store.state.selection;
  if (missingRecord !== undefined) {
    return [element("p", { textContent: `Record ${missingRecord} is not on this page.` })];
  }
  if (event === NONE) {
    return [];
  }
  const record = trace.record[event];
  const position = trace.isRecord(event) ? `record ${record}` : `before record ${record}`;
  const context = ` ${clock(trace.time[event])} ${trace.place(event)} · ${trace.domain(event)}`;
  const paragraphs = [
    element("p", { className: "where" }, linkTo(store, { event }, position), context),
    element("p", {}, ...wordsOf(trace, event)),
  ];
  if (trace.otherEnd(event) !== NONE) {
    paragraphs.push(describeOtherEnd(store, event));
  }
  if (!listing.has(event)) {
    const link = linkTo(store, { event }, "Show it");
    paragraphs.push(element("p", { className: "where" }, "The filters hide this event. ", link));
  }
  return paragraphs;
}

function describeOtherEnd(store, event) {
  const { trace } = store;
  const other = trace.otherEnd(event);
  const took = duration(Math.abs(trace.time[other] - trace.time[event]));
  const text = other > event ? `delivery or loss, ${took} later` : `send event, ${took} earlier`;
  return element("p", {}, linkTo(store, { event: other }, text), " ", element("kbd", { textContent: "m" }));
}
