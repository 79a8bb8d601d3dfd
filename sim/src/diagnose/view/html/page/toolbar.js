// The buttons, fields and menus above the diagram.

// The factor by which one step of zooming in shortens the view.
const ZOOM_STEP = 0.6;
// The maximum number of names that the name field suggests.
const SUGGESTIONS_MAX = 5000;
// The maximum number of similar names that are mentioned if a name matches nothing.
const SIMILAR_MAX = 3;

function showToolbar(store) {
  const { trace } = store;
  $("to-failure").hidden = !trace.failure;
  $("related-label").hidden = trace.related.size === 0;
  const onClick = (id, act) => $(id).addEventListener("click", act);
  onClick("to-failure", () => store.showFailure());
  onClick("to-all", () => store.showAll());
  onClick("zoom-in", () => store.zoom(ZOOM_STEP));
  onClick("zoom-out", () => store.zoom(1 / ZOOM_STEP));
  onClick("help-button", () => $("help").showModal());
  onClick("clear", () => store.clearFilter());
  $("related").addEventListener("change", () => store.toggleRelated());
  connectField(store, "search");
  connectField(store, "subject");
  // Collecting the names takes a pass over all events, so it waits until they are needed.
  $("subject").addEventListener("focus", () => suggestSubjects(trace), { once: true });
  fillMenu(store, "domains", trace.domains.map((domain) => [domain, domain]));
  fillMenu(store, "nodes", [[WORLD, "world"], ...trace.laneNames]);
  document.addEventListener("pointerdown", ({ target }) => {
    if (!openMenu()?.contains(target)) {
      openMenu()?.removeAttribute("open");
    }
  });
  store.subscribe((state, previous) => {
    if (state.filter !== previous.filter) {
      showFilterResult(store);
    }
  });
}

// Connects a text field to the field of the filter that has the same name.
function connectField(store, field) {
  const input = $(field);
  input.addEventListener("input", () => store.search({ [field]: input.value }));
  store.subscribe(({ filter }) => {
    // An assignment would interrupt the composition of a character.
    if (input.value !== filter[field]) {
      input.value = filter[field];
    }
  });
}

// Fills a menu with a checkbox for each value that the filter's field of the same name can contain.
function fillMenu(store, field, choices) {
  for (const [value, text] of choices) {
    const input = element("input", { type: "checkbox", autocomplete: "off" });
    input.addEventListener("change", () => {
      const others = store.state.filter[field].filter((other) => other !== value);
      store.search({ [field]: input.checked ? [...others, value] : others });
    });
    store.subscribe(({ filter }) => {
      input.checked = filter[field].includes(value);
    });
    $(field).append(element("label", {}, input, ` ${text}`));
  }
}

function openMenu() {
  return document.querySelector(".menu[open]");
}

function suggestSubjects(trace) {
  const names = [...trace.subjects().keys()].sort().slice(0, SUGGESTIONS_MAX);
  $("subjects").replaceChildren(...names.map((value) => element("option", { value })));
}

function showFilterResult({ trace, listing, state }) {
  $("related").checked = state.filter.related;
  $("clear").hidden = !listing.isFiltered;
  $("count").textContent = listing.isFiltered ? `${listing.length} of ${trace.count} events` : `${trace.count} events`;
  const hasNoMatch = listing.isFiltered && listing.length === 0;
  $("no-match").hidden = !hasNoMatch;
  $("no-match").textContent = hasNoMatch ? explainNoMatch(trace, state.filter.subject.trim()) : "";
}

function explainNoMatch(trace, subject) {
  if (subject === "" || eventsAbout(trace, subject).size > 0) {
    return "No event matches the filters.";
  }
  const rule = `No event has the name "${subject}". Enter a whole name, or whole segments of a path.`;
  const similar = [...trace.subjects().keys()].filter((name) => name.toLowerCase().includes(subject.toLowerCase()));
  if (similar.length === 0) {
    return rule;
  }
  return `${rule} Similar names: ${similar.slice(0, SIMILAR_MAX).join(", ")}`;
}
