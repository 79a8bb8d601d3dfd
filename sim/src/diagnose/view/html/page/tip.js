// The tooltip of the diagram and the latency plot.

// Describes the event or bar under the pointer, if any. The position is relative to the diagram.
function showTip(trace, found, x, y) {
  if (!found) {
    hideTip();
    return;
  }
  const tip = $("tip");
  tip.hidden = false;
  tip.replaceChildren(...tipLines(trace, found).map((text) => element("div", { textContent: text })));
  const { clientWidth, clientHeight } = $("charts");
  const fitsBelow = y + 20 + tip.offsetHeight <= clientHeight;
  tip.style.left = `${Math.max(0, Math.min(x + 14, clientWidth - tip.offsetWidth - 4))}px`;
  tip.style.top = `${fitsBelow ? y + 16 : y - tip.offsetHeight - 10}px`;
}

function hideTip() {
  $("tip").hidden = true;
}

function tipLines(trace, { event, bar, row }) {
  if (!bar) {
    return [`${clock(trace.time[event])} ${trace.place(event)}`, trace.text(event)];
  }
  const text = bar.end === "" ? bar.text : `${bar.text} → ${bar.end}`;
  return [row.path.join("/"), text, `${clock(bar.from)} for ${duration(bar.to - bar.from)}`];
}
