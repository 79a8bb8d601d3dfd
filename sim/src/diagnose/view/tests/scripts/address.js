// Runs on the page of `failed()`, whose failure is record 24. Records 7 and 18 grant a lock.

const snapshot = () => ({
  selected: selectedRecord(),
  search: $("search").value,
  listed: listedRecords(),
  view: [Math.round(diagram.from), Math.round(diagram.to)],
});

const before = beforeReload();
if (!before) {
  enter("search", "granted ;#%%");
  press("+");
  rowOf(7).click();
  expect("the address after a click", location.hash.split("&")[0], "#7");
  await reload(snapshot());
}
expect("the page after a reload", snapshot(), before);

failureLink(21).click();
expect("a link to a hidden record", selectedRecord(), 21);
rowOf(18).click();
failureLink(21).click();
expect("a second click on a link", selectedRecord(), 21);

await navigate(() => location.assign("#13"));
expect("an address of an unrelated record", [selectedRecord(), $("count").textContent], [13, "26 events"]);
rowOf(7).click();
await navigate(() => history.back());
expect("Back", selectedRecord(), 13);

await navigate(() => location.assign("#5&time=x..y&node=99&domain=%"));
expect("an address with invalid parts", [selectedRecord(), isInDiagram(5)], [5, true]);
