// Runs on the page of `long(200_000)`, whose failure is record 24.

// The test reads the result from a dump of the DOM, which takes seconds if it includes the data.
$("data").remove();

const listedCount = () => parseInt($("count").textContent, 10);

expect("the failing row", selectedRecord(), 24);
press("Escape");
// The page omits the few messages beyond its limit.
expect("all events are listed", listedCount() > 199_990);

const last = trace.record.at(-1);
await navigate(() => location.assign(`#${last}`));
expect("the last row", selectedRecord(), last);
expect("only the rows near the visible ones exist", rows().length < 100);

enter("search", "client-3 register/6");
expect("the matches of a search", listedCount() > 3_000 && listedCount() < 4_000);
press("ArrowUp");
expect("a step to the last match", selectedRecord(), listedRecords().at(-1));

enter("search", "message");
press("a");
let dots = 0;
diagram.context.arc = () => {
  dots += 1;
};
diagram.paint();
expect("at most one dot on each pixel of the three lanes", dots > 0 && dots <= 3 * diagram.width);
