// The plot of each operation's latency and outcome, over the faults. It always shows all operations.

// The space around the plot area, in pixels. The left edge is that of the diagram.
const MARGIN = { top: 10, right: 14, bottom: 22 };
// Of the operations with one outcome in a square of this size, only one is drawn.
const CELL = 2;
// The distance within which the pointer selects an operation.
const REACH = 8;
// The outcomes and their colours, in drawing order: the rare ones must stay visible.
const OUTCOMES = { ok: "good", fail: "bad", info: "info" };

class LatencyPlot {
  constructor(operations, diagram) {
    this.operations = operations;
    this.diagram = diagram;
    this.canvas = $("latency-canvas");
    this.context = this.canvas.getContext("2d");
    this.faults = barsOf(diagram.layout, "faults").filter(({ bar }) => bar.style !== "faint");
    this.points = [];
    this.measure();
    for (const outcome of Object.keys(OUTCOMES)) {
      $(`count-${outcome}`).textContent = `${operations.filter(({ bar }) => bar.outcome === outcome).length} ${outcome}`;
    }
    $("latency").hidden = false;
    new ResizeObserver(() => this.paint()).observe(this.canvas.parentElement);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.paint());
    diagram.onPaint = () => this.placeOverlays();
    this.listen();
    this.paint();
  }

  // Finds the ranges of both axes. The vertical one counts powers of ten.
  measure() {
    let [first, last, shortest, longest] = [Infinity, 0, Infinity, 0];
    let [hasZero, hasPending] = [false, false];
    for (const { bar } of this.operations) {
      first = Math.min(first, bar.from);
      last = Math.max(last, bar.from);
      const latency = latencyOf(bar);
      hasZero ||= latency === 0;
      hasPending ||= latency === Infinity;
      if (latency > 0 && latency < Infinity) {
        shortest = Math.min(shortest, latency);
        longest = Math.max(longest, latency);
      }
    }
    const margin = 0.02 * Math.max(last - first, WINDOW_MIN);
    [this.from, this.to] = [first - margin, last + margin];
    const lowest = longest > 0 ? Math.floor(Math.log10(shortest)) : 6;
    const highest = Math.max(Math.ceil(Math.log10(longest)), lowest + 1);
    const step = Math.ceil((highest - lowest) / 5);
    this.levels = [];
    for (let power = highest; power >= lowest; power -= step) {
      this.levels.push([power, duration(10 ** power)]);
    }
    // A logarithmic axis has no place for these two, so each gets a line of its own.
    [this.low, this.high] = [lowest - (hasZero ? step : 0), highest + (hasPending ? step : 0)];
    if (hasZero) {
      this.levels.push([this.low, "0"]);
    }
    if (hasPending) {
      this.levels.push([this.high, "no response"]);
    }
  }

  x(time) {
    return this.left + ((time - this.from) / (this.to - this.from)) * (this.right - this.left);
  }

  y(power) {
    const part = (Math.min(Math.max(power, this.low), this.high) - this.low) / (this.high - this.low);
    return this.bottom - part * (this.bottom - MARGIN.top);
  }

  place(bar) {
    return { x: this.x(bar.from), y: this.y(Math.log10(latencyOf(bar))) };
  }

  paint() {
    const { canvas, context, diagram } = this;
    const { clientWidth, clientHeight } = canvas.parentElement;
    if (clientWidth === 0) {
      return;
    }
    const scale = window.devicePixelRatio || 1;
    canvas.width = Math.round(clientWidth * scale);
    canvas.height = Math.round(clientHeight * scale);
    context.setTransform(scale, 0, 0, scale, 0, 0);
    context.font = diagram.font;
    context.textBaseline = "middle";
    [this.left, this.right, this.bottom] = [diagram.gutter, clientWidth - MARGIN.right, clientHeight - MARGIN.bottom];
    this.paintFaults();
    this.paintAxes();
    this.paintOperations();
    this.placeOverlays();
  }

  // Returns the left edge and the width of a time range, within the plot area.
  span(from, to) {
    const [left, right] = [Math.max(this.x(from), this.left), Math.min(this.x(to), this.right)];
    return left <= right ? [left, Math.max(right - left, 2)] : undefined;
  }

  paintFaults() {
    const { context } = this;
    const spans = this.faults.map(({ bar }) => this.span(bar.from, bar.to)).filter(Boolean);
    context.fillStyle = this.diagram.colors.fault;
    // One path, so that overlapping faults do not darken the background.
    context.globalAlpha = 0.13;
    context.beginPath();
    spans.forEach(([left, width]) => context.rect(left, 0, width, this.bottom));
    context.fill();
    context.globalAlpha = 0.6;
    spans.forEach(([left]) => context.fillRect(left, 0, 1, this.bottom));
    context.globalAlpha = 1;
  }

  paintAxes() {
    const { context, left, right, bottom } = this;
    const { colors, trace } = this.diagram;
    const label = (text, x, y, align) => {
      context.fillStyle = colors.quiet;
      context.textAlign = align;
      context.fillText(text, x, y);
    };
    for (const [power, text] of this.levels) {
      context.fillStyle = colors.line;
      context.fillRect(left, Math.round(this.y(power)), right - left, 1);
      label(text, left - 8, this.y(power), "right");
    }
    for (const [time, text] of timeTicks(this.from, this.to, right - left)) {
      label(text, this.x(time) + 3, bottom + 13, "left");
      context.fillRect(Math.round(this.x(time)), bottom, 1, 8);
    }
    const failure = trace.failure && this.span(trace.failure.time, trace.failure.time);
    context.fillStyle = colors.bad;
    for (let y = 0; failure && y < bottom; y += 8) {
      context.fillRect(failure[0], y, 1.5, 5);
    }
  }

  paintOperations() {
    const { colors } = this.diagram;
    const isNamed = ({ bar }) => bar.marked || bar.style === "wrong";
    this.points = [];
    for (const [outcome, color] of Object.entries(OUTCOMES)) {
      const cells = new Set();
      for (const operation of this.operations) {
        if (operation.bar.outcome !== outcome || isNamed(operation)) {
          continue;
        }
        const point = this.place(operation.bar);
        const cell = Math.round(point.x / CELL) * 1024 + Math.round(point.y / CELL);
        if (!cells.has(cell)) {
          cells.add(cell);
          this.paintPoint(point, operation, colors[color]);
        }
      }
    }
    for (const operation of this.operations.filter(isNamed)) {
      const point = this.place(operation.bar);
      this.paintPoint(point, operation, colors[OUTCOMES[operation.bar.outcome]]);
      this.context.strokeStyle = operation.bar.style === "wrong" ? colors.bad : colors.accent;
      this.context.strokeRect(point.x - 5, point.y - 5, 10, 10);
    }
  }

  // Each outcome has its own shape, for readers who cannot distinguish the colours.
  paintPoint({ x, y }, operation, color) {
    const { context } = this;
    this.points.push({ x, y, operation });
    context.fillStyle = color;
    context.strokeStyle = color;
    context.lineWidth = 1.5;
    context.beginPath();
    if (operation.bar.outcome === "ok") {
      context.fillRect(x - 1.5, y - 1.5, 3, 3);
    } else if (operation.bar.outcome === "fail") {
      context.moveTo(x - 3, y - 3);
      context.lineTo(x + 3, y + 3);
      context.moveTo(x + 3, y - 3);
      context.lineTo(x - 3, y + 3);
      context.stroke();
    } else {
      context.moveTo(x, y - 4);
      context.lineTo(x + 4, y + 3);
      context.lineTo(x - 4, y + 3);
      context.fill();
    }
  }

  // Marks the diagram's range and the selected operation. They are elements, so that panning does
  // not repaint the operations.
  placeOverlays() {
    const { from, to, trace } = this.diagram;
    const { selected } = this.diagram.store;
    const span = this.span(from, to);
    $("latency-range").hidden = !span;
    if (span) {
      Object.assign($("latency-range").style, { left: `${span[0]}px`, width: `${span[1]}px`, top: `${this.bottom + 1}px` });
    }
    const record = trace.record[selected];
    const isRecord = selected !== NONE && trace.isRecord(selected);
    const operation = isRecord && this.operations.findLast(({ bar }) => bar.record === record || bar.toRecord === record);
    $("latency-chosen").hidden = !operation;
    if (operation) {
      const { x, y } = this.place(operation.bar);
      Object.assign($("latency-chosen").style, { left: `${x}px`, top: `${y}px` });
    }
  }

  // Returns the nearest operation, or else the latest fault at that time.
  find(x, y) {
    let [nearest, best] = [undefined, REACH];
    for (const point of this.points) {
      const distance = Math.hypot(point.x - x, point.y - y);
      // Later points cover earlier ones.
      if (distance <= best) {
        [nearest, best] = [point.operation, distance];
      }
    }
    const isUnder = ({ bar }) => {
      const span = this.span(bar.from, bar.to);
      return span && x >= span[0] - 2 && x <= span[0] + span[1];
    };
    return nearest ?? this.faults.filter(isUnder).sort((left, right) => left.bar.from - right.bar.from).at(-1);
  }

  listen() {
    const { canvas, diagram } = this;
    const found = (event) => {
      const { left, top } = canvas.getBoundingClientRect();
      return this.find(event.clientX - left, event.clientY - top);
    };
    canvas.addEventListener("pointermove", (event) => {
      const { left, top } = diagram.canvas.getBoundingClientRect();
      const item = found(event);
      canvas.style.cursor = item ? "pointer" : "";
      showTip(diagram.trace, item, event.clientX - left, event.clientY - top);
    });
    canvas.addEventListener("pointerleave", hideTip);
    canvas.addEventListener("click", (event) => {
      const item = found(event);
      if (item) {
        selectFound(diagram.store, item);
      }
    });
  }
}

function latencyOf({ from, to, isPending }) {
  return isPending ? Infinity : to - from;
}

// Returns the bars of a group, each with its row.
function barsOf(layout, group) {
  const rows = layout.groups.find(({ id }) => id === group)?.rows ?? [];
  return rows.flatMap((row) => row.bars.map((bar) => ({ bar, row })));
}

// Returns the plot, or undefined if the page has no operations.
function showLatency(diagram) {
  const { trace, layout } = diagram;
  const isOnPage = ({ bar }) => !trace.selected || trace.findRecord(bar.record) !== NONE;
  const operations = barsOf(layout, "clients").filter(isOnPage);
  return operations.length > 0 ? new LatencyPlot(operations, diagram) : undefined;
}
