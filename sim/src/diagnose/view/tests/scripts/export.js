// Runs on a page with records 4 to 15 of `failed()`. Its failure, record 24, is not among them.

expect("the notice", $("notice").textContent, "This page shows a filtered subset of the run.");
expect("the rows", listedRecords(), [4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
expect("the first and the last record are in the diagram", isInDiagram(4) && isInDiagram(15));

press("ArrowDown");
expect("the first step", selectedRecord(), 4);
rowOf(9).click();
press("m");
expect("the other end of a message", selectedRecord(), 10);

press("f");
expect("the omitted failure", [selectedRecord(), $("chosen").textContent], [null, "Record 24 is not on this page."]);
expect("its time is in the diagram", diagram.from < trace.failure.time && trace.failure.time < diagram.to);
failureLink(21).click();
expect("a link to an omitted record", $("chosen").textContent, "Record 21 is not on this page.");
