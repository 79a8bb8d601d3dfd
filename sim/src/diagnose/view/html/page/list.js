// The event list. It is virtualized: only the visible lines are in the DOM.

const LINE = 20;
// Browsers limit the height of an element.
const HEIGHT_MAX = 8_000_000;
const LINES_MORE = 10;
// Lists of at most this many events are rendered whole, so that long lines can wrap.
const WRAPPED_MAX = 64;

class EventList {
  constructor(box, trace, choose) {
    this.box = box;
    this.all = box.firstElementChild;
    this.trace = trace;
    this.choose = choose;
    this.chosen = -1;
    this.draw = onNextFrame(() => this.paint());
    box.addEventListener("scroll", this.draw);
    new ResizeObserver(this.draw).observe(box);
    this.show(null);
  }

  // Shows the given events, or all events.
  show(events) {
    this.events = events;
    this.length = events ? events.length : this.trace.count;
    this.height = Math.min(this.length * LINE, HEIGHT_MAX);
    this.isWrapped = this.length <= WRAPPED_MAX;
    this.all.classList.toggle("wrapped", this.isWrapped);
    this.all.style.height = this.isWrapped ? "" : `${this.height}px`;
    this.draw();
  }

  event(line) {
    return this.events ? this.events[line] : line;
  }

  // Returns the line of an event, or of the next listed event.
  lineOf(event) {
    if (!this.events) {
      return event;
    }
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.events[middle] < event) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return Math.min(low, this.length - 1);
  }

  // Scroll distance per line. Less than the line height if the list exceeds the height limit.
  get step() {
    const hidden = this.length * LINE - this.box.clientHeight;
    return hidden <= 0 ? LINE : (LINE * (this.height - this.box.clientHeight)) / hidden;
  }

  select(event) {
    this.chosen = event;
    if (this.isWrapped) {
      this.paint();
      this.all.children[this.lineOf(event)]?.scrollIntoView({ block: "nearest" });
      return;
    }
    const top = this.lineOf(event) * this.step;
    const { scrollTop, clientHeight } = this.box;
    if (top < scrollTop + LINE || top > scrollTop + clientHeight - 2 * LINE) {
      this.box.scrollTop = top - clientHeight / 2;
    }
    this.draw();
  }

  paint() {
    if (this.isWrapped) {
      this.all.replaceChildren(...Array.from({ length: this.length }, (_, line) => this.line(this.event(line))));
      return;
    }
    const first = Math.max(0, Math.floor(this.box.scrollTop / this.step) - LINES_MORE);
    const count = Math.ceil(this.box.clientHeight / LINE) + 2 * LINES_MORE;
    const offset = this.box.scrollTop - (this.box.scrollTop / this.step) * LINE;
    const lines = [];
    for (let line = first; line < Math.min(first + count, this.length); line += 1) {
      const made = this.line(this.event(line));
      made.style.top = `${line * LINE + offset}px`;
      lines.push(made);
    }
    this.all.replaceChildren(...lines);
  }

  line(event) {
    const { trace } = this;
    const made = element("div", { className: `event ${trace.domain(event)}` });
    made.setAttribute("role", "option");
    made.setAttribute("aria-selected", event === this.chosen);
    // An event of a program has no number of its own, and shares that of the next record.
    const isRecord = trace.eventOf(trace.record[event]) === event;
    made.classList.toggle("failed", isRecord && trace.failure?.record === trace.record[event]);
    made.dataset.record = trace.record[event];
    const place = element("span", { className: "place", textContent: trace.place(event) });
    place.style.color = trace.node[event] ? `var(--node-${(trace.node[event] - 1) % HUES})` : "";
    made.append(
      element("span", { className: "record", textContent: isRecord ? trace.record[event] : "" }),
      element("span", { className: "time", textContent: clock(trace.time[event]) }),
      place,
      element("span", { className: "words" }, ...wordsOf(trace, event)),
    );
    made.addEventListener("click", () => this.choose(event));
    return made;
  }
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
