// Mouse, pen and touch input on the diagram.

function listen(diagram) {
  const { canvas, layout, store } = diagram;
  const fingers = new Map();
  let moved = 0;
  const place = (event) => {
    const { left, top } = canvas.getBoundingClientRect();
    return [event.clientX - left, event.clientY - top];
  };

  canvas.addEventListener("wheel", (event) => {
    event.preventDefault();
    const [x] = place(event);
    if (event.ctrlKey || event.metaKey) {
      store.zoom(Math.exp(event.deltaY * 0.002), diagram.timeAt(x));
    } else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
      store.pan((event.deltaX || event.deltaY) / diagram.width);
    } else {
      diagram.scrollTo(diagram.scroll + event.deltaY);
    }
  }, { passive: false });

  canvas.addEventListener("pointerdown", (event) => {
    canvas.setPointerCapture(event.pointerId);
    fingers.set(event.pointerId, place(event));
    moved = 0;
    toOverview(event);
  });

  canvas.addEventListener("pointermove", (event) => {
    const [x, y] = place(event);
    const before = fingers.get(event.pointerId);
    if (!before) {
      const found = diagram.find(x, y);
      canvas.style.cursor = found || isFold(x, y) ? "pointer" : "";
      showTip(store.trace, found, x, y);
      return;
    }
    if (toOverview(event)) {
      return;
    }
    const distance = spread(fingers);
    fingers.set(event.pointerId, [x, y]);
    moved += Math.abs(x - before[0]) + Math.abs(y - before[1]);
    if (fingers.size === 2) {
      store.zoom(distance / Math.max(spread(fingers), 1), diagram.timeAt(x));
    } else {
      store.pan((before[0] - x) / (diagram.width - diagram.gutter));
      diagram.scrollTo(diagram.scroll + before[1] - y);
    }
  });

  canvas.addEventListener("pointerup", (event) => {
    fingers.delete(event.pointerId);
    const [x, y] = place(event);
    if (moved > 4 || y < AXIS) {
      return;
    }
    if (isFold(x, y)) {
      layout.toggle(layout.at(y - AXIS + diagram.scroll));
      diagram.scrollTo(diagram.scroll);
      return;
    }
    const found = diagram.find(x, y);
    if (found) {
      selectFound(store, found);
    }
  });
  canvas.addEventListener("pointercancel", (event) => fingers.delete(event.pointerId));
  canvas.addEventListener("pointerleave", hideTip);
  canvas.addEventListener("dblclick", (event) => store.zoom(0.4, diagram.timeAt(place(event)[0])));

  // Returns whether a click at this position collapses or expands something.
  function isFold(x, y) {
    const line = y < AXIS ? undefined : layout.at(y - AXIS + diagram.scroll);
    return line !== undefined && (line.row === undefined || (x < diagram.gutter && line.row.hasChildren));
  }

  // Pressing on the overview moves the visible range.
  function toOverview(event) {
    const [x, y] = place(event);
    if (moved > 0 || y > OVERVIEW || x < diagram.gutter) {
      return false;
    }
    const time = ((x - diagram.gutter) / (diagram.width - diagram.gutter)) * diagram.trace.end;
    store.centerOn(time);
    return true;
  }
}

// Selects an event that the pointer found, or the first record of a bar.
function selectFound(store, { event, bar }) {
  if (bar) {
    store.selectRecord(bar.record);
  } else {
    store.select(event);
  }
}

function spread(fingers) {
  const [first, second] = fingers.values();
  return second ? Math.hypot(first[0] - second[0], first[1] - second[1]) : 1;
}
