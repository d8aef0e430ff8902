// Follows the focus while somebody presses Tab, and lists what keeps them from using the page
// with the keyboard alone: controls that are not reached or do not show that they are, jumps
// against the order of the page, and traps. It returns how often to press, at most.
(() => {
  const shown = (e) => e.checkVisibility({ visibilityProperty: true });
  const name = (e) => e.id || e.textContent.trim().slice(0, 40) || e.outerHTML.slice(0, 80);
  const controls = [...document.querySelectorAll("a[href], button, input:not([type=hidden]), select, textarea, summary, [tabindex]")].filter((e) =>
    e.tabIndex >= 0 && !e.disabled && shown(e) &&
    // of a group of radio buttons the chosen one is reached, and arrows lead to the others
    (e.type !== "radio" || e.checked || !document.querySelector(`input[type=radio][name="${e.name}"]:checked`)));
  const reached = [];
  const found = new Set();
  const look = () => {
    const e = document.activeElement;
    if (!e || e === document.body || reached.includes(e)) return;
    const last = reached.at(-1);
    reached.push(e);
    const box = e.getBoundingClientRect();
    const style = getComputedStyle(e);
    if (style.outlineStyle === "none" || parseFloat(style.outlineWidth) < 1) found.add("focus does not show: " + name(e));
    if (box.bottom <= 0 || box.top >= innerHeight || box.right <= 0 || box.left >= innerWidth) found.add("focus is out of sight: " + name(e));
    const at = document.elementFromPoint(box.left + Math.min(box.width / 2, 20), Math.min(Math.max(box.top + box.height / 2, 1), innerHeight - 1));
    if (at && !e.contains(at) && !at.contains(e)) found.add("focus is under something: " + name(e));
    if (!last) return;
    if (!(last.compareDocumentPosition(e) & Node.DOCUMENT_POSITION_FOLLOWING)) found.add("focus goes back: " + name(e));
  };
  // What is focused has come into sight by the time of the next key.
  document.addEventListener("keydown", look, true);
  window.endOfKeyboard = () => {
    look();
    document.removeEventListener("keydown", look, true);
    if (!reached[0]?.matches(".skip")) found.add("the first is not the link that skips to the content");
    for (const e of controls) {
      if (e.isConnected && !reached.includes(e)) found.add("not reached: " + name(e)); // else its part of the page was renewed meanwhile
    }
    document.activeElement.blur();
    scrollTo(0, 0);
    return [...found];
  };
  // Begin at the top, wherever the focus was.
  const top = document.createElement("a");
  top.tabIndex = -1;
  document.body.prepend(top);
  top.focus();
  top.remove();
  // A field for a day and a time has a stop for each of its parts.
  return controls.length + 1 + 7 * document.querySelectorAll("input[type=datetime-local], input[type=date]").length;
})()
