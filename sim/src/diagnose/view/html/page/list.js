// The event list. It is virtualized: only the visible lines are in the DOM.

const LINE = 20;
// Browsers limit the height of an element.
const HEIGHT_MAX = 8_000_000;
const LINES_MORE = 10;
// Lists of at most this many events are rendered whole, so that long lines can wrap.
const WRAPPED_MAX = 64;
// The digits of a time below a millisecond, which a narrow window omits.
const FINE_DIGITS = 6;

class EventList {
  constructor(box, store) {
    this.box = box;
    this.all = box.firstElementChild;
    this.store = store;
    this.trace = store.trace;
    box.addEventListener("scroll", onNextFrame(() => {
      if (!this.isWrapped) {
        this.paint();
      }
    }));
    new ResizeObserver(() => this.draw()).observe(box);
    store.subscribe((state, previous) => {
      if (state.selection !== previous.selection || state.filter !== previous.filter) {
        this.draw();
      }
    });
  }

  get length() {
    return this.store.listing.length;
  }

  get height() {
    return Math.min(this.length * LINE, HEIGHT_MAX);
  }

  get isWrapped() {
    return this.length <= WRAPPED_MAX;
  }

  // Scroll distance per line. Less than the line height if the list exceeds the height limit.
  get step() {
    const hidden = this.length * LINE - this.box.clientHeight;
    return hidden <= 0 ? LINE : (LINE * (this.height - this.box.clientHeight)) / hidden;
  }

  // Draws the list, scrolled to the selection, or to its place if the filter hides it.
  draw() {
    const { listing, selected } = this.store;
    const line = Math.min(listing.lineOf(selected), this.length - 1);
    this.all.classList.toggle("wrapped", this.isWrapped);
    this.all.style.height = this.isWrapped ? "" : `${this.height}px`;
    if (this.isWrapped) {
      this.paint();
      this.all.children[line]?.scrollIntoView({ block: "nearest" });
      return;
    }
    const { scrollTop, clientHeight } = this.box;
    // The distance of the line from the top of the box, in pixels.
    const top = (line - scrollTop / this.step) * LINE;
    if (top < 0 || top + LINE > clientHeight) {
      const linesAbove = (clientHeight - LINE) / 2 / LINE;
      this.box.scrollTop = (line - linesAbove) * this.step;
    }
    this.paint();
  }

  paint() {
    const { events } = this.store.listing;
    if (this.isWrapped) {
      this.all.replaceChildren(...events.map((event) => this.line(event)));
      return;
    }
    const first = Math.max(0, Math.floor(this.box.scrollTop / this.step) - LINES_MORE);
    const count = Math.ceil(this.box.clientHeight / LINE) + 2 * LINES_MORE;
    const offset = this.box.scrollTop - (this.box.scrollTop / this.step) * LINE;
    const lines = [];
    for (let line = first; line < Math.min(first + count, this.length); line += 1) {
      const made = this.line(events[line]);
      made.style.top = `${line * LINE + offset}px`;
      lines.push(made);
    }
    this.all.replaceChildren(...lines);
  }

  line(event) {
    const { trace } = this;
    const made = element("div", { className: `event ${trace.domain(event)}` });
    made.setAttribute("role", "option");
    made.setAttribute("aria-selected", event === this.store.selected);
    made.classList.toggle("failed", event === trace.failureEvent);
    made.dataset.record = trace.record[event];
    const place = element("span", { className: "place", textContent: trace.place(event) });
    place.style.color = trace.node[event] ? `var(--node-${(trace.node[event] - 1) % HUES})` : "";
    made.append(
      element("span", { className: "record", textContent: trace.isRecord(event) ? trace.record[event] : "" }),
      timeOf(trace, event),
      place,
      element("span", { className: "words" }, ...wordsOf(trace, event)),
    );
    made.addEventListener("click", () => this.store.select(event));
    return made;
  }
}

function timeOf(trace, event) {
  const digits = clock(trace.time[event]).replace("s", "");
  const fine = element("span", { className: "fine", textContent: digits.slice(-FINE_DIGITS) });
  return element("span", { className: "time" }, digits.slice(0, -FINE_DIGITS), fine, "s");
}

// Renders the text of an event, with names highlighted.
function wordsOf(trace, event) {
  return trace.marked(event).split(trace.nameStart).flatMap((part, number) => {
    if (number === 0) {
      return [part];
    }
    const [name, rest] = part.split(trace.nameEnd);
    return [element("b", { textContent: name }), rest];
  });
}
