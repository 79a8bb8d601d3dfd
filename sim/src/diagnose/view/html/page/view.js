// The view: the time range `{ from, to }` that the diagram shows, in nanoseconds.

// The length of the shortest view.
const WINDOW_MIN = 100;
// An event within this fraction of the view's edge counts as out of view.
const EDGE = 0.01;

// Returns the view of a time range, clamped to slightly more than the whole run.
function viewOf(trace, from, to) {
  const longest = Math.max(trace.end * 1.4, WINDOW_MIN);
  const length = Math.min(Math.max(to - from, WINDOW_MIN), longest);
  const earliest = -0.02 * length;
  const latest = Math.max(earliest, trace.end - 0.6 * length);
  const centered = (from + to - length) / 2;
  const start = Math.min(Math.max(centered, earliest), latest);
  return { from: start, to: start + length };
}

function wholeView(trace) {
  return viewOf(trace, 0, trace.end * 1.02);
}

function centeredView(trace, { from, to }, time) {
  const half = (to - from) / 2;
  return viewOf(trace, time - half, time + half);
}

// Returns a view that contains a time. It is the given one if possible.
function revealingView(trace, view, time) {
  const margin = (view.to - view.from) * EDGE;
  const isInView = time >= view.from + margin && time <= view.to - margin;
  return isInView ? view : centeredView(trace, view, time);
}
