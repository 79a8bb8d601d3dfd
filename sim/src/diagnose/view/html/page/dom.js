// Helpers for the DOM. Strings are always inserted as text, never as markup.

const $ = (id) => document.getElementById(id);

function element(name, properties = {}, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

// Calls a function on the next animation frame, coalescing repeated requests.
function onNextFrame(draw) {
  let isRequested = false;
  return () => {
    if (isRequested) {
      return;
    }
    isRequested = true;
    requestAnimationFrame(() => {
      isRequested = false;
      draw();
    });
  };
}
