// The plot of live tasks. It always shows the whole run, on a logarithmic time axis.

// The edges of the plot area, within the `viewBox`.
const PLOT = { left: 44, right: 500, top: 8, bottom: 104 };
const TICK_DISTANCE_MIN = 44;
const TICKS = [["ms", 1e6, 1, 10, 100], ["s", 1e9, 1, 10], ["min", 6e10, 1, 10], ["h", 3.6e12, 1, 6], ["d", 8.64e13, 1, 10]]
  .flatMap(([unit, size, ...counts]) => counts.map((count) => [count * size, `${count} ${unit}`]));

function showCensus(census) {
  listSites(census);
  const times = new Set(census.lines.flatMap(({ points }) => points.map(([time]) => time)));
  if (times.size > 1) {
    plotCounts(census);
  } else {
    // A single sample has no course over time to plot.
    const [time] = times;
    $("census-axis").textContent = `by site, at ${clock(time)}`;
    $("plot").remove();
  }
  // In a narrow window, the list needs the space.
  $("census").open = innerWidth >= NARROW;
  $("census").hidden = false;
}

function listSites({ lines, omitted }) {
  for (const [number, { host, site, last, peak }] of lines.entries()) {
    const mark = element("span", { className: "mark" });
    mark.style.background = `var(--node-${number})`;
    const count = peak > last ? `${last} (peak ${peak})` : last;
    $("sites").append(element("li", {}, mark, `${count} on ${host}: ${site}`));
  }
  if (omitted > 0) {
    $("sites").append(element("li", {}, `… ${omitted} more`));
  }
}

function plotCounts({ unit, end, lines }) {
  const { left, right, top, bottom } = PLOT;
  const highest = Math.max(...lines.map(({ peak }) => peak));
  const x = (time) => left + ((right - left) * Math.log1p(time / unit)) / Math.log1p(end / unit);
  const y = (count) => bottom - ((bottom - top) * count) / highest;
  const add = (name, attributes, text = "") => {
    const made = document.createElementNS($("plot").namespaceURI, name);
    Object.entries(attributes).forEach(([key, value]) => made.setAttribute(key, value));
    made.textContent = text;
    $("plot").append(made);
  };
  for (const count of new Set([0, Math.floor(highest / 2), highest])) {
    add("path", { d: `M${left} ${y(count)}H${right}` });
    add("text", { x: left - 5, y: y(count) + 3, "text-anchor": "end" }, count);
  }
  let previous = -Infinity;
  for (const [time, text] of [[0, "0"], ...TICKS]) {
    if (time <= end && x(time) - previous >= TICK_DISTANCE_MIN) {
      previous = x(time);
      add("path", { d: `M${previous} ${top}V${bottom}` });
      add("text", { x: previous, y: bottom + 13, "text-anchor": "middle" }, text);
    }
  }
  // The first line is drawn last, on top of the others.
  for (const [number, { points }] of [...lines.entries()].reverse()) {
    // A line starts at its first sample, because the count of a process is unknown before it.
    const [[firstTime]] = points;
    const steps = points.map(([time, count]) => `H${x(time)}V${y(count)}`).join("");
    const path = `M${x(firstTime)} ${bottom}${steps}H${right}`;
    add("path", { class: "count", d: path, style: `stroke: var(--node-${number})` });
  }
}
