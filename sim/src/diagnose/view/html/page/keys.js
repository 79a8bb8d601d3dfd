// The keyboard shortcuts, and the dialog that explains them and the legend.

// Each shortcut's key, description and action.
const KEYS = [
  ["/", "search", () => $("search").focus()],
  ["f", "go to the failure", (store) => store.showFailure()],
  ["c", "show the events that led to the failure", (store) => store.showCauses()],
  ["w", "toggle between events related to the failure and all events", (store) => store.toggleRelated()],
  ["a", "show the whole run", (store) => store.showAll()],
  ["+", "zoom in", (store) => store.zoom(ZOOM_STEP)],
  ["-", "zoom out", (store) => store.zoom(1 / ZOOM_STEP)],
  ["ArrowLeft", "pan left", (store) => store.pan(-0.2)],
  ["ArrowRight", "pan right", (store) => store.pan(0.2)],
  ["ArrowUp", "previous event in the list", (store) => store.step(-1)],
  ["ArrowDown", "next event in the list", (store) => store.step(1)],
  ["m", "jump to the other end of a message", (store) => store.followMessage()],
  ["Escape", "close the open menu, or else clear the filters", closeMenuOrClearFilter],
  ["?", "show this help", () => $("help").showModal()],
];

// The shortcuts that also work in a text field.
const KEYS_WHILE_TYPING = ["Escape", "ArrowUp", "ArrowDown"];

const KEY_LABELS = { ArrowLeft: "←", ArrowRight: "→", ArrowUp: "↑", ArrowDown: "↓", Escape: "Esc" };

const LEGEND = [
  ["quiet", "a message, from the sender's lane to the receiver's lane"],
  ["late", "a message delayed beyond the normal network latency"],
  ["accent", "a duplicate message (dotted); the selection; items that the failure refers to (outlined)"],
  ["bad", "the failure; a lost message, a crash or an abnormal exit (×)"],
  ["match", "an event related to the failure, or one that matches the filters"],
  ["fault", "a fault; dotted if it had no effect"],
  ["info", "an operation with an unknown outcome (▲), in the latency plot"],
];

function listenToKeys(store) {
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || $("help").open) {
      return;
    }
    const isTyping = event.target.matches("input[type=search]");
    if (isTyping && !KEYS_WHILE_TYPING.includes(event.key)) {
      return;
    }
    // On many keyboards, `+` is `=` with Shift.
    const pressed = event.key === "=" ? "+" : event.key;
    const shortcut = KEYS.find(([key]) => key === pressed);
    if (!shortcut) {
      return;
    }
    const [, , act] = shortcut;
    event.preventDefault();
    act(store);
  });
}

function closeMenuOrClearFilter(store) {
  const menu = openMenu();
  if (!menu) {
    store.clearFilter();
    return;
  }
  menu.open = false;
  // The focus may be on a checkbox that is now hidden.
  menu.querySelector("summary").focus();
}

function fillHelp() {
  const addEntry = (term, text) => $("keys").append(element("dt", {}, term), element("dd", {}, text));
  for (const [key, text] of KEYS) {
    addEntry(element("kbd", { textContent: KEY_LABELS[key] ?? key }), text);
  }
  addEntry("wheel", "scroll; hold Ctrl to zoom or Shift to pan");
  addEntry("drag", "pan; double-click to zoom in");
  for (const [color, text] of LEGEND) {
    const mark = element("span", { className: "mark" });
    mark.style.background = `var(--${color})`;
    $("legend").append(element("li", {}, mark, text));
  }
}
