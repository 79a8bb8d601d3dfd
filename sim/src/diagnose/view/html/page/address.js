// Keeps the state in the fragment of the page's address, for reloads, shared links and Back.
//
// A fragment is the selection followed by the filter and the view, as in
// `#3370&subject=left&node=1&time=2000..9000`. The selection `3370` is a record, and `3370-2` is the
// second event of a program before that record. A selection alone, such as `#3370`, is a link: the
// page chooses a filter and a view that show it.

// The minimum time between updates that are not jumps, in milliseconds. Browsers reject more than
// about ten a second, which a drag or a held key would exceed.
const ADDRESS_INTERVAL = 200;

class Address {
  constructor(store) {
    this.store = store;
    // The state that the address represents.
    this.written = null;
    this.timer = null;
    this.read();
    addEventListener("popstate", () => this.read());
    store.subscribe((state, previous, isJump) => {
      if (isJump) {
        this.push(state, previous);
      } else {
        this.replaceThrottled();
      }
    });
  }

  read() {
    this.written = parseFragment(this.store.trace, location.hash);
    this.store.update(this.written);
  }

  push(state, previous) {
    // The entry that Back returns to may still lack a throttled update.
    this.replace(previous);
    const { trace } = this.store;
    const fragment = formatFragment(trace, state);
    if (fragment !== formatFragment(trace, previous)) {
      history.pushState(null, "", fragment);
    }
    this.written = state;
  }

  replace(state) {
    if (!isSameState(state, this.written)) {
      history.replaceState(null, "", formatFragment(this.store.trace, state));
      this.written = state;
    }
  }

  // Updates the address now, or else when the interval since the last update has passed.
  replaceThrottled() {
    if (this.timer !== null || isSameState(this.store.state, this.written)) {
      return;
    }
    this.replace(this.store.state);
    this.timer = setTimeout(() => {
      this.timer = null;
      this.replaceThrottled();
    }, ADDRESS_INTERVAL);
  }
}

function isSameState(left, right) {
  return left.selection === right.selection && left.filter === right.filter && left.view === right.view;
}

function formatFragment(trace, { selection, filter, view }) {
  const parameters = new URLSearchParams();
  for (const field of ["search", "subject"]) {
    if (filter[field] !== "") {
      parameters.set(field, filter[field]);
    }
  }
  filter.domains.forEach((domain) => parameters.append("domain", domain));
  filter.nodes.forEach((node) => parameters.append("node", node));
  if (filter.related) {
    parameters.set("related", "1");
  }
  parameters.set("time", `${Math.round(view.from)}..${Math.round(view.to)}`);
  return `#${formatSelection(trace, selection)}&${parameters}`;
}

function formatSelection(trace, { event, missingRecord }) {
  if (event === NONE) {
    return `${missingRecord ?? ""}`;
  }
  const record = trace.record[event];
  const distance = trace.eventOf(record) - event;
  return distance === 0 ? `${record}` : `${record}-${distance}`;
}

// Returns the state that a fragment represents. Parts that are not valid are ignored, because the
// user may have edited them, or the file may have been replaced by another run.
function parseFragment(trace, fragment) {
  const [head, ...rest] = fragment.slice(1).split("&");
  const selection = parseSelection(trace, head);
  const initial = initialState(trace);
  if (rest.length === 0) {
    return selection === NO_SELECTION ? initial : withSelection(trace, initial, selection);
  }
  const parameters = new URLSearchParams(rest.join("&"));
  const filter = {
    search: parameters.get("search") ?? "",
    subject: parameters.get("subject") ?? "",
    domains: parameters.getAll("domain").filter((domain) => trace.domains.includes(domain)),
    nodes: parameters.getAll("node").map(Number).filter((node) => node === WORLD || trace.laneNames.has(node)),
    related: parameters.get("related") === "1" && trace.related.size > 0,
  };
  const view = parseView(trace, parameters.get("time") ?? "") ?? withSelection(trace, initial, selection).view;
  return { selection, filter, view };
}

function parseSelection(trace, text) {
  const match = /^(?<record>\d{1,15})(-(?<distance>\d+))?$/.exec(text);
  if (!match) {
    return NO_SELECTION;
  }
  const record = Number(match.groups.record);
  const event = trace.eventOf(record) - Number(match.groups.distance ?? 0);
  return trace.record[event] === record ? { event } : selectionOfRecord(trace, record);
}

function parseView(trace, text) {
  const match = /^(?<from>-?\d{1,20})\.\.(?<to>\d{1,20})$/.exec(text);
  return match && viewOf(trace, Number(match.groups.from), Number(match.groups.to));
}

// Returns a link that selects an event, or a record that the page omits.
function linkTo(store, selection, text) {
  const link = element("a", { href: `#${formatSelection(store.trace, selection)}`, textContent: text });
  link.addEventListener("click", (click) => {
    const opensElsewhere = click.ctrlKey || click.metaKey || click.shiftKey;
    if (opensElsewhere) {
      return;
    }
    // Following the address would reset the filter and the view.
    click.preventDefault();
    store.jumpTo({ ...selection }, store.state.view);
  });
  return link;
}
