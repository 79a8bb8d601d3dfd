// The space-time diagram: time runs left to right, with a lane per node and rows of bars.

const AXIS = 40;
const OVERVIEW = 12;
const NARROW = 700;
const HUES = 8;
// The space that a label needs beside its bar.
const LABEL_MIN = 50;
// With fewer messages, arrows have heads at every zoom level.
const SPARSE_MAX = 500;
// The distance within which the pointer selects the dot of an event, and the arrow of a message.
const DOT_REACH = 7;
const ARROW_REACH = 4;
// The space between the cross of a crash and a label.
const CRASH_GAP = 9;

class Diagram {
  constructor(canvas, store, layout) {
    this.canvas = canvas;
    this.context = canvas.getContext("2d");
    this.store = store;
    this.trace = store.trace;
    this.layout = layout;
    this.onPaint = () => {};
    this.scroll = 0;
    this.arrows = Array.from(this.trace.sent, (_, message) => this.link(message));
    this.draw = onNextFrame(() => this.paint());
    this.readColors();
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
      this.readColors();
      this.draw();
    });
    new ResizeObserver(() => {
      this.resize();
      this.paint();
    }).observe(canvas.parentElement);
    this.resize();
    listen(this);
    store.subscribe(this.draw);
  }

  get from() {
    return this.store.state.view.from;
  }

  get to() {
    return this.store.state.view.to;
  }

  readColors() {
    const style = getComputedStyle(document.documentElement);
    const read = (name) => style.getPropertyValue(`--${name}`).trim();
    const names = ["ground", "panel", "line", "text", "quiet", "bad", "late", "fault", "accent", "match", "good", "info"];
    this.colors = Object.fromEntries(names.map((name) => [name, read(name)]));
    this.hues = Array.from({ length: HUES }, (_, hue) => read(`node-${hue}`));
    this.font = `11px ${read("sans")}`;
  }

  resize() {
    const { clientWidth, clientHeight } = this.canvas.parentElement;
    const scale = window.devicePixelRatio || 1;
    this.width = clientWidth;
    this.height = clientHeight;
    this.canvas.width = Math.round(clientWidth * scale);
    this.canvas.height = Math.round(clientHeight * scale);
    this.context.setTransform(scale, 0, 0, scale, 0, 0);
    this.gutter = clientWidth < NARROW ? 96 : 190;
    this.scrollTo(this.scroll);
  }

  // Converts a time to pixels from the left edge.
  x(time) {
    return this.gutter + ((time - this.from) / (this.to - this.from)) * (this.width - this.gutter);
  }

  timeAt(x) {
    return this.from + ((x - this.gutter) / (this.width - this.gutter)) * (this.to - this.from);
  }

  // Converts a layout offset to pixels from the top edge.
  y(top) {
    return top + AXIS - this.scroll;
  }

  scrollTo(scroll) {
    const last = Math.max(0, this.layout.height + AXIS - this.height);
    this.scroll = Math.min(Math.max(scroll, 0), last);
    this.draw();
  }

  hue(node) {
    return this.hues[(node - 1) % HUES] ?? this.colors.quiet;
  }

  paint() {
    const { context, colors } = this;
    context.fillStyle = colors.ground;
    context.fillRect(0, 0, this.width, this.height);
    context.font = this.font;
    context.textBaseline = "middle";
    context.save();
    context.beginPath();
    context.rect(this.gutter, AXIS, this.width - this.gutter, this.height - AXIS);
    context.clip();
    this.paintGrid();
    this.paintFaultsOnLanes();
    this.visible().forEach((line) => line.row && this.paintRow(line));
    this.paintMessages();
    this.paintWrong();
    this.paintCrashLabels();
    this.paintEvents();
    this.paintMoments();
    context.restore();
    this.paintLabels();
    this.paintAxis();
    this.paintFailureHint();
    this.onPaint();
  }

  visible() {
    return this.layout.lines.filter(({ top, height }) => {
      const y = this.y(top);
      return y + height > AXIS && y < this.height;
    });
  }

  ticks() {
    return timeTicks(this.from, this.to, this.width - this.gutter);
  }

  paintGrid() {
    const { context, colors } = this;
    context.strokeStyle = colors.line;
    context.lineWidth = 1;
    context.beginPath();
    for (const [tick] of this.ticks()) {
      const x = Math.round(this.x(tick)) + 0.5;
      context.moveTo(x, AXIS);
      context.lineTo(x, this.height);
    }
    context.stroke();
  }

  paintFaultsOnLanes() {
    const faults = this.layout.groups.find(({ id }) => id === "faults")?.rows ?? [];
    for (const bar of faults.flatMap((row) => row.bars)) {
      const [from, to] = [this.x(bar.from), this.x(bar.to)];
      if (bar.style === "faint" || to < this.gutter || from > this.width) {
        continue;
      }
      this.context.fillStyle = this.colors.fault;
      this.context.globalAlpha = 0.13;
      for (const node of bar.nodes) {
        const lane = this.layout.lanes.get(node);
        if (lane) {
          this.context.fillRect(from, this.y(lane.top) + 1, Math.max(to - from, 2), LANE - 2);
        }
      }
      this.context.globalAlpha = 1;
    }
  }

  paintRow(line) {
    const isLane = line.group.id === "nodes";
    // The right edge of the last bar drawn, for each level of stacked bars.
    const last = new Map();
    const { bars } = line.row;
    for (const bar of bars) {
      const [from, to] = [this.x(bar.from), this.x(bar.to)];
      if (to < this.gutter || from > this.width) {
        continue;
      }
      const next = bar.next ? this.x(bar.next.from) : this.width;
      // Draw only one of the bars that fall on the same pixel, and the last one, for its label.
      const isCovered = Math.max(to, from + 1) <= (last.get(bar.level) ?? -1) && next - to < LABEL_MIN;
      if (isCovered && !bar.marked && bar.style !== "wrong" && bar.style !== "bad") {
        continue;
      }
      last.set(bar.level, Math.max(from + 2, to));
      if (isLane) {
        this.paintLife(bar, from, to, line);
      } else {
        this.paintBar(bar, from, to, line, next);
      }
    }
    if (last.size === 0 && !isLane && line.group.id === "faults") {
      this.paintHint(line);
    }
  }

  // Draws a hint that points to the nearest off-screen bar.
  paintHint({ row, top, height }) {
    const { context, colors } = this;
    const y = this.y(top) + height / 2;
    const before = row.bars.findLast((bar) => bar.to < this.from);
    if (row.bars.length === 0) {
      this.label("never started", this.gutter + 6, y, colors.quiet);
    } else if (before) {
      this.label(`‹ ${duration(this.from - before.to)} earlier`, this.gutter + 6, y, colors.quiet);
    } else {
      const text = `${duration(row.bars[0].from - this.to)} later ›`;
      this.label(text, this.width - context.measureText(text).width - 6, y, colors.quiet);
    }
  }

  // Points to the failure if it is later than the visible range.
  paintFailureHint() {
    const { failure } = this.trace;
    if (failure && failure.time > this.to) {
      const text = `failure ${duration(failure.time - this.to)} later ›`;
      this.label(text, this.width - this.context.measureText(text).width - 6, AXIS + GROUP / 2, this.colors.bad);
    }
  }

  paintLife(bar, from, to, line) {
    const { context, colors } = this;
    const middle = this.y(line.top) + LANE / 2;
    const hue = this.hue(line.row.node);
    if (bar.text === "paused") {
      context.fillStyle = colors.ground;
      context.fillRect(from, middle - 4, Math.max(to - from, 2), 8);
      this.dashes(from, to, middle, hue);
      return;
    }
    context.fillStyle = hue;
    context.fillRect(from, middle - 1.5, Math.max(to - from, 1), 3);
    context.fillRect(from, middle - 6, 2, 12);
    if (bar.end === "") {
      return;
    }
    if (bar.style === "bad") {
      this.cross(to, middle, 5, colors.bad);
    } else {
      context.fillRect(to - 1, middle - 6, 2, 12);
    }
  }

  // Labels each crash in the space before the next one. The labels are drawn after the messages, on
  // a plain background, because dense arrows would make them unreadable.
  paintCrashLabels() {
    const { context, colors } = this;
    for (const line of this.visible().filter(({ group, row }) => row && group.id === "nodes")) {
      const y = this.y(line.top) + LANE / 2 - 13;
      const crashes = line.row.bars.filter(({ style, end }) => style === "bad" && end !== "");
      for (const [number, crash] of crashes.entries()) {
        const next = crashes[number + 1];
        const left = this.x(crash.to) + CRASH_GAP;
        const right = next ? Math.min(this.x(next.to), this.width) : this.width;
        if (left < this.gutter || right - left < LABEL_MIN) {
          continue;
        }
        const text = fitted(context, crash.end, right - left);
        context.fillStyle = colors.ground;
        context.fillRect(left - 2, y - 7, context.measureText(text).width + 4, 13);
        this.label(text, left, y, colors.bad);
      }
    }
  }

  dashes(from, to, y, color) {
    const { context } = this;
    context.strokeStyle = color;
    context.lineWidth = 2;
    context.setLineDash([3, 4]);
    context.beginPath();
    context.moveTo(Math.max(from, this.gutter), y);
    context.lineTo(Math.min(to, this.width), y);
    context.stroke();
    context.setLineDash([]);
  }

  paintBar(bar, from, to, line, next) {
    const { context, colors } = this;
    const top = this.y(line.top) + 2 + bar.level * ROW;
    const left = Math.max(from, this.gutter - 4);
    const width = Math.max(Math.min(to, this.width + 4) - left, 2);
    const color = this.barColor(bar, line);
    context.globalAlpha = bar.style === "faint" ? 0.16 : bar.style === "wrong" ? 1 : 0.34;
    context.fillStyle = color;
    context.fillRect(left, top, width, ROW - 3);
    context.globalAlpha = 1;
    context.fillRect(from, top, 2, ROW - 3);
    if (bar.style === "faint" && width > 4) {
      context.strokeStyle = color;
      context.lineWidth = 1;
      context.setLineDash([2, 3]);
      context.strokeRect(left + 0.5, top + 0.5, width - 1, ROW - 4);
      context.setLineDash([]);
    }
    if (bar.marked) {
      context.strokeStyle = bar.style === "wrong" ? colors.bad : colors.accent;
      context.lineWidth = 2;
      context.strokeRect(left, top, width, ROW - 3);
    }
    if (bar.style === "bad") {
      this.cross(to, top + (ROW - 3) / 2, 3.5, colors.bad);
    }
    if (bar.style !== "wrong") {
      this.paintBarText(bar, left, width, top + (ROW - 3) / 2, line, next);
    }
  }

  barColor(bar, line) {
    if (bar.style === "wrong") {
      return this.colors.bad;
    }
    return line.group.id === "faults" ? this.colors.fault : this.hue(bar.nodes[0] ?? line.row.node ?? 0);
  }

  textOf(bar, { group }) {
    const place = bar.place ? `${bar.place}. ` : "";
    const answer = bar.end === "" ? "" : ` → ${bar.end}`;
    const took = group.id === "faults" ? `${bar.text === "" ? "" : ", "}${duration(bar.to - bar.from)}` : "";
    return `${place}${bar.text}${took}${answer}`.replace(/\d+\.\d{4,}/g, (number) => Number(number).toPrecision(4));
  }

  // Put the label inside the bar, or beside it if the bar is too short.
  paintBarText(bar, left, width, middle, line, next) {
    const { context, colors } = this;
    const text = this.textOf(bar, line);
    if (width >= 40 || next - left - width < LABEL_MIN) {
      context.fillStyle = colors.text;
      context.fillText(fitted(context, text, width - 8), left + 5, middle + 0.5);
    } else {
      context.fillStyle = colors.quiet;
      context.fillText(fitted(context, text, next - left - width - 8), left + width + 4, middle + 0.5);
    }
  }

  // Always label the offending operation, even if that covers its neighbours.
  paintWrong() {
    const { context, colors } = this;
    for (const line of this.visible().filter(({ row }) => row?.wrong)) {
      for (const bar of line.row.bars.filter(({ style }) => style === "wrong")) {
        const [from, to] = [this.x(bar.from), Math.max(this.x(bar.to), this.x(bar.from) + 4)];
        if (to < this.gutter || from > this.width) {
          continue;
        }
        const top = this.y(line.top) + 2 + bar.level * ROW;
        const text = this.textOf(bar, line);
        context.font = `600 ${this.font}`;
        const length = context.measureText(text).width + 10;
        const left = to + length > this.width ? from - length : to;
        context.fillStyle = colors.bad;
        context.fillRect(Math.min(from, left), top, Math.max(to, left + length) - Math.min(from, left), ROW - 3);
        this.label(text, left + 5, top + (ROW - 3) / 2 + 0.5, colors.ground);
        context.font = this.font;
      }
    }
  }

  cross(x, y, size, color) {
    const { context } = this;
    context.strokeStyle = color;
    context.lineWidth = 2;
    context.beginPath();
    context.moveTo(x - size, y - size);
    context.lineTo(x + size, y + size);
    context.moveTo(x + size, y - size);
    context.lineTo(x - size, y + size);
    context.stroke();
  }

  label(text, x, y, color) {
    this.context.fillStyle = color;
    this.context.fillText(text, x, y);
  }

  paintMessages() {
    const { context, colors, trace } = this;
    const styles = [
      ["", colors.quiet, 1, []],
      ["d", colors.accent, 1, [2, 3]],
      ["l", colors.late, 1.2, []],
      ["r", colors.bad, 1.2, []],
      ["x", colors.bad, 1.2, []],
    ];
    const isClose = (this.to - this.from) / (this.width - this.gutter) < 4e4 || trace.sent.length < SPARSE_MAX;
    for (const [delivery, color, width, dashes] of styles) {
      const drawn = new Set();
      context.strokeStyle = color;
      context.lineWidth = width;
      context.setLineDash(dashes);
      context.globalAlpha = delivery !== "" ? 0.9 : isClose ? 0.55 : 0.3;
      context.beginPath();
      const heads = [];
      for (let message = 0; message < trace.delivery.length; message += 1) {
        if (trace.delivery[message] !== delivery || !this.isMatch(message)) {
          continue;
        }
        const line = this.lineOf(message);
        if (line) {
          // Messages that map to the same pixels are drawn once.
          const key = `${Math.round(line.x0)} ${Math.round(line.x1)} ${line.y0} ${line.y1}`;
          if (!drawn.has(key)) {
            drawn.add(key);
            context.moveTo(line.x0, line.y0);
            context.lineTo(line.x1, line.y1);
            heads.push(line);
          }
        }
      }
      context.stroke();
      context.setLineDash([]);
      if (delivery === "x" || delivery === "r") {
        heads.forEach(({ x1, y1 }) => this.cross(x1, y1, 3, color));
      } else if (isClose) {
        heads.forEach((line) => this.head(line, color));
      }
      context.globalAlpha = 1;
    }
  }

  // Returns the lanes of sender and receiver. For a record, these are the first numbers of
  // `message n1->n2#7 sent …`, because a lost message ends on its sender.
  link(message) {
    const { sent, ended, node } = this.trace;
    if (this.trace.domain(sent[message]) === "tcp") {
      return [node[sent[message]], node[ended[message]]];
    }
    const first = this.trace.firstNumber[this.trace.sent[message]];
    return this.trace.events.numbers.slice(first, first + 2);
  }

  isMatch(message) {
    const { listing } = this.store;
    const { sent, ended } = this.trace;
    return !listing.filtersDiagram || listing.has(sent[message]) || listing.has(ended[message]);
  }

  // Returns an arrow in pixels, or undefined if it is off screen. Lost messages stop short.
  lineOf(message) {
    const { trace, layout } = this;
    const [from, to] = this.arrows[message];
    const [start, end] = [layout.lanes.get(from), layout.lanes.get(to)];
    const x0 = this.x(trace.time[trace.sent[message]]);
    let x1 = this.x(trace.time[trace.ended[message]]);
    if (!start || !end || x1 < this.gutter || x0 > this.width) {
      return undefined;
    }
    const y0 = this.y(start.middle);
    let y1 = this.y(end.middle);
    if (trace.delivery[message] === "x" || trace.delivery[message] === "r") {
      // End before the next lane, whose node may not be the receiver.
      y1 = y0 + Math.sign(y1 - y0) * LANE * 0.5;
      x1 = Math.max(x1, x0 + 4);
    }
    return { x0, y0, x1, y1 };
  }

  head({ x0, y0, x1, y1 }, color) {
    const { context } = this;
    const angle = Math.atan2(y1 - y0, x1 - x0);
    context.fillStyle = color;
    context.beginPath();
    context.moveTo(x1, y1);
    context.lineTo(x1 - 7 * Math.cos(angle - 0.35), y1 - 7 * Math.sin(angle - 0.35));
    context.lineTo(x1 - 7 * Math.cos(angle + 0.35), y1 - 7 * Math.sin(angle + 0.35));
    context.fill();
  }

  // Returns whether an event has a large dot: it matches the filter, or else is related to the failure.
  isHighlighted(event) {
    const { listing } = this.store;
    return listing.filtersDiagram ? listing.has(event) : this.trace.related.has(event);
  }

  // Returns whether an event has a small dot. The events of a message have its arrow instead.
  isPlain(event) {
    return !this.store.listing.filtersDiagram && this.trace.messageOf[event] === NONE;
  }

  // Calls `visit(event, x, y)` for each event in a time range that has a visible lane and a dot.
  // Drawing and pointing both use it, so that the pointer finds only dots that are drawn.
  forEachDot(from, to, hasDot, visit) {
    const { trace, layout } = this;
    for (let event = lowerBound(trace.time, from); event < trace.count && trace.time[event] <= to; event += 1) {
      const lane = layout.lanes.get(trace.node[event]);
      if (lane && hasDot(event)) {
        visit(event, this.x(trace.time[event]), this.y(lane.middle));
      }
    }
  }

  paintEvents() {
    this.paintDots((event) => this.isPlain(event), 2.5, (event) => this.hue(this.trace.node[event]));
    this.paintDots((event) => this.isHighlighted(event), 4, () => this.colors.match);
  }

  paintDots(hasDot, radius, colorOf) {
    const { context } = this;
    // The column of the last dot at each height. Dots on the same pixel are drawn once.
    const lastColumn = new Map();
    this.forEachDot(this.from, this.to, hasDot, (event, x, y) => {
      const column = Math.round(x);
      if (lastColumn.get(y) === column) {
        return;
      }
      lastColumn.set(y, column);
      context.fillStyle = colorOf(event);
      context.beginPath();
      context.arc(column, y, radius, 0, 2 * Math.PI);
      context.fill();
    });
  }

  // Highlights the failure and the selected event.
  paintMoments() {
    const { context, trace, colors } = this;
    const vertical = (time, color, dashes) => {
      const x = this.x(time);
      context.strokeStyle = color;
      context.lineWidth = 1.5;
      context.setLineDash(dashes);
      context.beginPath();
      context.moveTo(x, AXIS);
      context.lineTo(x, this.height);
      context.stroke();
      context.setLineDash([]);
    };
    if (trace.failure) {
      vertical(trace.failure.time, colors.bad, [5, 3]);
    }
    const { selected } = this.store;
    if (selected === NONE) {
      return;
    }
    if (trace.time[selected] !== trace.failure?.time) {
      vertical(trace.time[selected], colors.accent, []);
    }
    const message = trace.messageOf[selected];
    const line = message === NONE ? undefined : this.lineOf(message);
    if (line) {
      context.strokeStyle = colors.accent;
      context.lineWidth = 2.5;
      context.beginPath();
      context.moveTo(line.x0, line.y0);
      context.lineTo(line.x1, line.y1);
      context.stroke();
      this.head(line, colors.accent);
    }
  }

  paintLabels() {
    const { context, colors } = this;
    context.save();
    context.beginPath();
    context.rect(0, AXIS, this.width, this.height - AXIS);
    context.clip();
    context.fillStyle = colors.panel;
    context.fillRect(0, AXIS, this.gutter, this.height);
    for (const line of this.visible()) {
      const top = this.y(line.top);
      if (line.row) {
        this.paintRowLabel(line, top);
        continue;
      }
      const { title, rows, open } = line.group;
      context.fillStyle = colors.panel;
      context.fillRect(0, top, this.width, GROUP - 1);
      context.font = `600 ${this.font}`;
      this.label(`${open ? "▾" : "▸"} ${title}`, 6, top + GROUP / 2, colors.text);
      context.font = this.font;
      this.label(String(rows.length), this.gutter - 8 - context.measureText(rows.length).width, top + GROUP / 2, colors.quiet);
    }
    context.restore();
    context.fillStyle = colors.line;
    context.fillRect(this.gutter - 1, AXIS, 1, this.height);
  }

  paintRowLabel(line, top) {
    const { context, colors } = this;
    const { row, group } = line;
    const depth = row.depth ?? 0;
    const mark = row.hasChildren && group.open ? (row.folded ? "▸ " : "▾ ") : "";
    const left = 10 + (group.open ? depth * 10 : 0) + (mark === "" && group.id === "processes" ? 12 : 0);
    const name = row.path[group.open ? row.path.length - 1 : 0];
    const label = group.open ? name : row.path.join("/");
    const path = group.id === "faults" ? label.replace(/^\d+/, "fault $&:") : label;
    const node = group.id === "processes" && (depth === 0 || !group.open) ? `n${row.node} ` : "";
    const text = fitted(context, `${mark}${node}${path}`, this.gutter - left - 6);
    if (group.id === "nodes") {
      context.fillStyle = this.hue(row.node);
      context.fillRect(this.gutter - 6, top + 4, 4, line.height - 8);
      context.font = `600 13px ${this.font.slice(5)}`;
    }
    this.label(text, left, top + line.height / 2, row.wrong ? colors.bad : colors.text);
    context.font = this.font;
  }

  paintAxis() {
    const { context, colors, trace } = this;
    context.fillStyle = colors.panel;
    context.fillRect(0, 0, this.width, AXIS);
    // Draws the overview of the whole run, with the visible range highlighted.
    const whole = this.width - this.gutter;
    const place = (time) => this.gutter + (time / Math.max(trace.end, 1)) * whole;
    for (const [number, bar] of this.layout.phases.entries()) {
      context.fillStyle = colors.quiet;
      context.globalAlpha = number % 2 === 0 ? 0.18 : 0.32;
      context.fillRect(place(bar.from), 0, place(bar.to) - place(bar.from), OVERVIEW);
      context.globalAlpha = 1;
      this.label(fitted(context, bar.text, place(bar.to) - place(bar.from) - 8), place(bar.from) + 4, OVERVIEW / 2 + 0.5, colors.text);
    }
    context.fillStyle = colors.fault;
    const faults = this.layout.groups.find(({ id }) => id === "faults")?.rows ?? [];
    for (const bar of faults.flatMap((row) => row.bars).filter(({ style }) => style !== "faint")) {
      context.fillRect(place(bar.from), OVERVIEW - 3, Math.max(place(bar.to) - place(bar.from), 2), 2);
    }
    context.strokeStyle = colors.accent;
    context.lineWidth = 1.5;
    context.strokeRect(place(this.from), 0.75, Math.max(place(this.to) - place(this.from), 3), OVERVIEW - 1.5);
    if (trace.failure) {
      context.fillStyle = colors.bad;
      context.fillRect(place(trace.failure.time) - 1, 0, 2, OVERVIEW);
    }
    for (const [tick, text] of this.ticks()) {
      this.label(text, this.x(tick) + 3, OVERVIEW + 15, colors.quiet);
    }
    context.fillStyle = colors.panel;
    context.fillRect(0, 0, this.gutter, AXIS);
    this.label(duration(this.to - this.from), 10, OVERVIEW + 15, colors.text);
    context.fillStyle = colors.line;
    context.fillRect(0, AXIS - 1, this.width, 1);
  }

  // Returns the bar, event or message at a canvas position.
  find(x, y) {
    if (x < this.gutter || y < AXIS) {
      return undefined;
    }
    const line = this.layout.at(y - AXIS + this.scroll);
    if (line?.row && line.group.id !== "nodes") {
      const level = Math.floor((y - this.y(line.top) - 2) / ROW);
      const bars = line.row.bars.filter((bar) => bar.level === level && x >= this.x(bar.from) - 2 && x <= this.x(bar.to) + 2);
      return bars.length > 0 ? { bar: bars.at(-1), row: line.row } : undefined;
    }
    const event = this.nearestEvent(x, y);
    if (event !== NONE) {
      return { event };
    }
    // Under a filter, a click that misses a dot must not select the hidden start of the node.
    return this.store.listing.filtersDiagram ? undefined : this.laneBar(x, line);
  }

  laneBar(x, line) {
    const bar = line?.row?.bars.findLast((bar) => x >= this.x(bar.from) && x <= this.x(bar.to));
    return bar ? { bar, row: line.row } : undefined;
  }

  // Returns the event at a position, or NONE. The order is that of the layers, from the top.
  nearestEvent(x, y) {
    const highlighted = this.nearestDot(x, y, (event) => this.isHighlighted(event));
    if (highlighted !== NONE) {
      return highlighted;
    }
    const plain = this.nearestDot(x, y, (event) => this.isPlain(event));
    return plain !== NONE ? plain : this.eventOfArrowAt(x, y);
  }

  nearestDot(x, y, hasDot) {
    let nearest = NONE;
    let shortest = DOT_REACH;
    this.forEachDot(this.timeAt(x - DOT_REACH), this.timeAt(x + DOT_REACH), hasDot, (event, dotX, dotY) => {
      const distance = Math.hypot(dotX - x, dotY - y);
      if (distance < shortest) {
        nearest = event;
        shortest = distance;
      }
    });
    return nearest;
  }

  // Returns the send event of the message at a position, or its end if only that is listed.
  eventOfArrowAt(x, y) {
    const { sent, ended } = this.trace;
    const { listing } = this.store;
    for (let message = 0; message < sent.length; message += 1) {
      const line = this.isMatch(message) ? this.lineOf(message) : undefined;
      if (line && distanceTo(line, x, y) < ARROW_REACH) {
        const isOnlyEndListed = !listing.has(sent[message]) && listing.has(ended[message]);
        return isOnlyEndListed ? ended[message] : sent[message];
      }
    }
    return NONE;
  }
}

// Returns the times and the labels of the ticks of an axis that is `width` pixels long.
function timeTicks(from, to, width) {
  const wanted = ((to - from) * 95) / width;
  const power = 10 ** Math.floor(Math.log10(wanted));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((size) => size >= wanted);
  const [unit, size] = [["s", 1e9], ["ms", 1e6], ["µs", 1e3], ["ns", 1]].find(([, size]) => step >= size / 100) ?? ["ns", 1];
  const digits = Math.max(0, Math.ceil(-Math.log10(step / size) - 1e-9));
  const ticks = [];
  for (let tick = Math.max(0, Math.ceil(from / step)) * step; tick <= to; tick += step) {
    ticks.push([tick, `${(tick / size).toFixed(digits)} ${unit}`]);
  }
  return ticks;
}

function distanceTo({ x0, y0, x1, y1 }, x, y) {
  const [width, height] = [x1 - x0, y1 - y0];
  const part = Math.min(Math.max(((x - x0) * width + (y - y0) * height) / (width ** 2 + height ** 2 || 1), 0), 1);
  return Math.hypot(x0 + part * width - x, y0 + part * height - y);
}

// Truncates text to the available width.
function fitted(context, text, width) {
  if (width < 12) {
    return "";
  }
  // No character is narrower than this.
  let shown = text.slice(0, Math.ceil(width / 2.5));
  if (shown === text && context.measureText(text).width <= width) {
    return text;
  }
  let [low, high] = [0, shown.length];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (context.measureText(`${shown.slice(0, middle)}…`).width <= width) {
      low = middle;
    } else {
      high = middle - 1;
    }
  }
  return low === 0 ? "" : `${shown.slice(0, low)}…`;
}
