// Runs on a page with two events of programs before record 0, an operation of the client `buyer`
// in records 2 and 3, and a single sample of the live tasks.

if (!beforeReload()) {
  rows()[1].click();
  await reload(true);
}
const selected = rows().findIndex((row) => row.ariaSelected === "true");
expect("the selected event of a program after a reload", selected, 1);

checkbox("nodes", "buyer").click();
expect("the events of a client", listedRecords(), [0, 2, 3]);

expect("a plot of a single sample", document.querySelector("#plot .count") !== null, false);
expect("the counts of a single sample", $("sites").textContent, "5 on shop: threads");
