// Runs on the page of `long(2_000)` in a narrow window. Its failure is record 24.

const isOnScreen = (box) => {
  const { left, right, top, bottom, height } = box.getBoundingClientRect();
  return height > 0 && left >= 0 && right <= innerWidth && top >= 0 && bottom <= innerHeight + 1;
};

expect("the window is narrow", innerWidth < NARROW);
expect("the failing row", selectedRecord(), 24);
press("Escape");
expect("the failing row among all events", selectedRecord(), 24);
for (const id of ["diagram", "latency-plot", "list"]) {
  expect(`#${id} is on screen`, isOnScreen($(id)) && $(id).clientHeight >= 80);
}
expect("only the rows near the visible ones exist", rows().length < 100);
expect("the time of a row", rowOf(24).querySelector(".time").checkVisibility());
for (const menu of document.querySelectorAll(".menu")) {
  menu.open = true;
  expect(`#${menu.id} is on screen`, isOnScreen(menu.lastElementChild));
}
