// Runs on the page of `with_outcomes()`, whose failure is record 24. Records 7 and 18 grant a lock.

const slowest = latency.points.find(({ operation }) => operation.bar.record === 30);
clickCanvas(latency.canvas, "click", slowest.x, slowest.y);
expect("a click on an unrelated operation", [selectedRecord(), $("count").textContent], [30, "35 events"]);

press("f");
enter("search", "granted session 6");
press("ArrowDown", $("search"));
expect("a step to the only match", selectedRecord(), 18);

press("Escape");
rowOf(1).click();
enter("search", "granted");
expect("the note on a hidden selection", $("chosen").textContent.includes("The filters hide this event."));
press("ArrowDown");
expect("the first step among several matches", selectedRecord(), 7);
press("ArrowDown");
press("ArrowDown");
expect("steps to the last match and beyond", selectedRecord(), 18);

// In the whole run, record 5 is within reach of the dot of record 4.
enter("search", "spawned root");
press("a");
clickDot(5);
expect("a click on a hidden event beside a dot", selectedRecord(), 4);
clickDot(19);
expect("a click far from any dot", [selectedRecord(), listedRecords()], [4, [4]]);
enter("search", "dropped");
clickDot(10);
expect("a click on the dot of a message", selectedRecord(), 10);

enter("search", "granted 7");
expect("a number that only a time and a record number contain", listedRecords(), []);
enter("search", "#7");
expect("a search for a record", listedRecords(), [7]);
enter("search", "+0.0068");
expect("a search for a time", listedRecords(), [18]);
press("Escape");
enter("subject", "sto");
expect("the note on a partial name", document.querySelector("aside").innerText.includes("Similar names: store"));
press("Escape");

const menu = $("node-menu");
menu.open = true;
checkbox("nodes", "n3").click();
press("Escape", checkbox("nodes", "n3"));
expect("Esc in a menu", [menu.open, listedRecords()], [false, [3, 6]]);
menu.open = true;
$("count").dispatchEvent(new PointerEvent("pointerdown", { bubbles: true }));
expect("a click outside a menu", menu.open, false);
press("f", checkbox("nodes", "n3"));
expect("a shortcut on a checkbox", selectedRecord(), 24);

press("Escape");
rowOf(33).click();
press("a");
for (let step = 0; step < 5; step += 1) {
  press("+");
}
expect("the selection after zooming", isInDiagram(33));

press("c");
expect("the causes are in the diagram", trace.why.every((event) => isInDiagram(trace.record[event])));
expect("the last cause, which is more than a millisecond before the failure", selectedRecord(), 12);
