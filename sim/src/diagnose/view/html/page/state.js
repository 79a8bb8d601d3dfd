// The state of the page, and every operation that changes it.
//
// The state is `{ selection, filter, view }`. The list, the diagram, the controls and the address
// keep no copy of it: they call an operation, and draw the result when they are notified. A part
// that changes is replaced, so a subscriber detects a change by comparing identities.
//
// A selection is `{ event }`. If the user asked for a record that the page omits, the event is
// NONE, and `missingRecord` is its number.

const NO_SELECTION = Object.freeze({ event: NONE });

class Store {
  constructor(trace) {
    this.trace = trace;
    this.subscribers = [];
    this.state = initialState(trace);
    // Derived from the filter, and cached because it takes a pass over all events.
    this.listing = new Listing(trace, this.state.filter);
  }

  // Calls `draw(state, previous, isJump)` now, with an empty `previous`, and after every change.
  subscribe(draw) {
    this.subscribers.push(draw);
    draw(this.state, {}, false);
  }

  // Replaces parts of the state. A jump is a change that the browser's Back button undoes.
  update(parts, { isJump = false } = {}) {
    const previous = this.state;
    this.state = { ...previous, ...parts };
    if (this.state.filter !== previous.filter) {
      this.listing = new Listing(this.trace, this.state.filter);
    }
    for (const draw of this.subscribers) {
      draw(this.state, previous, isJump);
    }
  }

  get selected() {
    return this.state.selection.event;
  }

  // Selects an event and makes it visible in the list and the diagram.
  select(event) {
    this.jumpTo({ event }, this.state.view);
  }

  selectRecord(record) {
    this.jumpTo(selectionOfRecord(this.trace, record), this.state.view);
  }

  jumpTo(selection, view) {
    this.update(withSelection(this.trace, { ...this.state, view }, selection), { isJump: true });
  }

  // Selects the next (1) or the previous (-1) listed event.
  step(direction) {
    const event = this.listing.neighbour(this.selected, direction);
    if (event === NONE) {
      return;
    }
    const view = revealingView(this.trace, this.state.view, this.trace.time[event]);
    this.update({ selection: { event }, view });
  }

  followMessage() {
    const event = this.trace.otherEnd(this.selected);
    if (event !== NONE) {
      this.select(event);
    }
  }

  showFailure() {
    if (this.trace.failure) {
      this.jumpTo(selectionOfFailure(this.trace), failureView(this.trace));
    }
  }

  showCauses() {
    const causes = this.trace.failure && findCauses(this.trace);
    if (!causes) {
      this.showFailure();
      return;
    }
    this.jumpTo({ event: causes.event }, causes.view);
  }

  // Changes criteria of the filter. A search covers all events, not only the related ones.
  search(criteria) {
    this.update({ filter: { ...this.state.filter, ...criteria, related: false } });
  }

  toggleRelated() {
    const { filter } = this.state;
    if (this.trace.related.size > 0) {
      this.update({ filter: { ...filter, related: !filter.related } });
    }
  }

  clearFilter() {
    this.update({ filter: NO_FILTER });
  }

  showAll() {
    this.update({ view: wholeView(this.trace) });
  }

  centerOn(time) {
    this.update({ view: centeredView(this.trace, this.state.view, time) });
  }

  // Multiplies the length of the view by a factor. The time `anchor` keeps its place on the screen.
  zoom(factor, anchor = this.defaultAnchor()) {
    const { from, to } = this.state.view;
    // Without this limit, zooming into the shortest view would move it.
    const limited = Math.max(factor, WINDOW_MIN / (to - from));
    const view = viewOf(this.trace, anchor - (anchor - from) * limited, anchor + (to - anchor) * limited);
    this.update({ view });
  }

  // Returns the time of the selection if it is in view, so that it stays there, or else the middle.
  defaultAnchor() {
    const { from, to } = this.state.view;
    const time = this.trace.time[this.selected];
    const isInView = this.selected !== NONE && time >= from && time <= to;
    return isInView ? time : (from + to) / 2;
  }

  // Moves the view by a fraction of its length.
  pan(fraction) {
    const { from, to } = this.state.view;
    const distance = (to - from) * fraction;
    this.update({ view: viewOf(this.trace, from + distance, to + distance) });
  }
}

// Returns the state of a page that is opened without a fragment in its address.
function initialState(trace) {
  if (trace.selected && trace.count > 0) {
    // The user chose the events of a filtered export, so all of them are listed and in view.
    const [first, last] = [trace.time[0], trace.time.at(-1)];
    const margin = 0.02 * (last - first);
    const view = viewOf(trace, first - margin, last + margin);
    return { selection: { event: trace.failureEvent }, filter: NO_FILTER, view };
  }
  if (!trace.failure) {
    return { selection: NO_SELECTION, filter: NO_FILTER, view: wholeView(trace) };
  }
  const filter = { ...NO_FILTER, related: trace.related.size > 0 };
  const causes = findCauses(trace);
  if (causes?.hasLongWait) {
    return { selection: { event: causes.event }, filter, view: causes.view };
  }
  return withSelection(trace, { filter, view: failureView(trace) }, selectionOfFailure(trace));
}

// Returns a state in which a selection is visible: criteria that hide it are removed, and the view
// contains it.
function withSelection(trace, { filter, view }, selection) {
  const { event } = selection;
  if (event === NONE) {
    return { selection, filter, view };
  }
  return {
    selection,
    filter: relaxedFor(trace, filter, event),
    view: revealingView(trace, view, trace.time[event]),
  };
}

function selectionOfRecord(trace, record) {
  const event = trace.findRecord(record);
  return event === NONE ? { event, missingRecord: record } : { event };
}

function selectionOfFailure(trace) {
  const event = trace.failureEvent;
  return event === NONE ? { event, missingRecord: trace.failure.record } : { event };
}
