// Connects the components of the page to its state.

const trace = new Trace(JSON.parse($("data").textContent));
const layout = new Layout(trace, innerWidth < NARROW);
const store = new Store(trace);
const address = new Address(store);

showSummary(store);
if (trace.census) {
  showCensus(trace.census);
}
// Components are drawn in the order in which they subscribe. The toolbar and the detail pane
// determine the height of the list, so they must be drawn before it scrolls to the selection.
showToolbar(store);
showDetail(store);
const list = new EventList($("list"), store);
const diagram = new Diagram($("canvas"), store, layout);
const latency = showLatency(diagram);
fillHelp();
listenToKeys(store);
