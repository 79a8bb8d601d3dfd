// The actions and observations of a user. This file precedes each of the other scripts.
//
// The page updates its DOM before an action returns, so a script waits only for navigations.

// The expectations that were not met.
const result = [];

function expect(description, actual, expected = true) {
  const [got, wanted] = [JSON.stringify(actual), JSON.stringify(expected)];
  if (got !== wanted) {
    result.push(`${description}: expected ${wanted}, got ${got}`);
  }
}

function press(key, target = document.body) {
  target.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
}

function enter(id, value) {
  $(id).value = value;
  $(id).dispatchEvent(new Event("input"));
}

function checkbox(menu, text) {
  return [...$(menu).children].find((label) => label.textContent.trim() === text).firstElementChild;
}

function clickCanvas(canvas, type, x, y) {
  const { left, top } = canvas.getBoundingClientRect();
  canvas.dispatchEvent(new PointerEvent(type, { clientX: left + x, clientY: top + y }));
}

// Clicks the place of a record on its lane.
function clickDot(record) {
  const event = trace.eventOf(record);
  const lane = layout.lanes.get(trace.node[event]);
  clickCanvas($("canvas"), "pointerup", diagram.x(trace.time[event]), diagram.y(lane.middle));
}

function rows() {
  return [...document.querySelectorAll(".event")];
}

function listedRecords() {
  return rows().map((row) => Number(row.dataset.record));
}

function rowOf(record) {
  return rows().findLast((row) => Number(row.dataset.record) === record);
}

function failureLink(record) {
  return $("failure-detail").querySelector(`a[href="#${record}"]`);
}

// Returns the record of the selected row, or null if no selected row is within the list's box.
function selectedRecord() {
  const row = document.querySelector(".event[aria-selected=true]");
  if (!row) {
    return null;
  }
  const { top, bottom } = row.getBoundingClientRect();
  const box = $("list").getBoundingClientRect();
  // Scroll positions are rounded to pixels.
  const isInView = top >= box.top - 1 && bottom <= Math.min(box.bottom, innerHeight) + 1;
  return isInView ? Number(row.dataset.record) : null;
}

function isInDiagram(record) {
  const time = trace.time[trace.eventOf(record)];
  return diagram.from <= time && time <= diagram.to;
}

// Performs a navigation within the page, and waits until the page has handled it.
function navigate(act) {
  return new Promise((resolve) => {
    addEventListener("hashchange", resolve, { once: true });
    act();
  });
}

// Reloads the page. The script then starts again, and `beforeReload()` returns `memo`.
function reload(memo) {
  sessionStorage.setItem("before", JSON.stringify({ memo, unmet: result }));
  location.reload();
  return new Promise(() => {});
}

// Returns the argument of `reload`, or null before the reload.
function beforeReload() {
  const saved = JSON.parse(sessionStorage.getItem("before"));
  if (!saved) {
    return null;
  }
  result.push(...saved.unmet);
  return saved.memo;
}
