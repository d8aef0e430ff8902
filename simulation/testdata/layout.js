// Returns the layout defects of the current page: words that overlap each other or a form field,
// words that are clipped or leave their box, short words that a narrow table column breaks, and a
// page that scrolls sideways. Scroll regions, line clamps, ellipses and text for screen readers are
// intentional, and are not reported.
//
// The script also checks the contents of closed <details> elements.
(() => {
  const tolerance = 1; // pixels
  const defects = new Set();
  const describe = (e) => e.localName + [...e.classList].map((name) => "." + name).join("");
  const quote = (box) => `"${box.text.slice(0, 40)}" in ${describe(box.element)}`;
  const intersect = (a, b) => ({
    left: Math.max(a.left, b.left), right: Math.min(a.right, b.right), top: Math.max(a.top, b.top), bottom: Math.min(a.bottom, b.bottom),
  });
  const exceedsWidth = (rect, limit) => rect.left < limit.left - tolerance || rect.right > limit.right + tolerance;
  // The rectangle of a word is taller than its letters, so its top and bottom quarters may be covered.
  const slack = (rect) => (rect.bottom - rect.top) / 4;
  const exceedsHeight = (rect, limit) => rect.top < limit.top - slack(rect) || rect.bottom > limit.bottom + slack(rect);
  const isVisible = (e) => e.checkVisibility({ visibilityProperty: true, opacityProperty: true }) && !e.closest(".skip");
  const isScreenReaderOnly = (e) => e !== null && (getComputedStyle(e).clipPath === "inset(50%)" || isScreenReaderOnly(e.parentElement));

  // measure returns a box for each word and each form field below root. A word that wraps has several boxes.
  // It also reports broken words.
  function measure(root) {
    const boxes = [];
    const nodes = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    const range = document.createRange();
    while (nodes.nextNode()) {
      const node = nodes.currentNode;
      const element = node.parentElement;
      if (!node.data.trim() || !isVisible(element) || element.closest("select, textarea") || isScreenReaderOnly(element)) continue;
      for (const word of node.data.matchAll(/\S+/g)) {
        range.setStart(node, word.index);
        range.setEnd(node, word.index + word[0].length);
        const parts = [...range.getClientRects()].map((rect) => ({ element, word, text: word[0], rect, container: element }));
        const wraps = parts.some(({ rect }) => rect.width > 0 && rect.top >= parts[0].rect.bottom - slack(rect));
        if (wraps && /^[a-z]{2,12}$/i.test(word[0]) && element.closest("td, th")) defects.add(`broken word: ${quote(parts[0])}`);
        boxes.push(...parts);
      }
    }
    for (const element of root.querySelectorAll("input, select, textarea")) {
      if (isVisible(element) && !isScreenReaderOnly(element)) {
        boxes.push({ element, text: element.name, rect: element.getBoundingClientRect(), container: element.parentElement });
      }
    }
    return boxes.filter(({ rect }) => rect.width > 0);
  }

  // checkContainers reports a box that does not fit its ancestors. It also sets box.visible to the part
  // that the reader sees, and box.region to the nearest ancestor that hides text intentionally.
  function checkContainers(box) {
    box.visible = box.rect;
    let floats = false;
    for (let e = box.container; e !== document.body; e = e.parentElement) {
      const style = getComputedStyle(e);
      if (style.display === "inline" || style.display === "contents") continue;
      if (floats && style.position === "static") continue; // Such an ancestor does not clip an absolutely positioned element.
      const limit = e.getBoundingClientRect();
      const overflows = [style.overflowX, style.overflowY];
      const clipsWidth = style.overflowX !== "visible" && exceedsWidth(box.visible, limit);
      const clipsHeight = style.overflowY !== "visible" && exceedsHeight(box.visible, limit);
      if (overflows.includes("auto") || overflows.includes("scroll") || style.webkitLineClamp !== "none" || style.textOverflow === "ellipsis") {
        box.region ??= e;
        box.visible = intersect(box.visible, limit);
        if (box.visible.right <= box.visible.left || box.visible.bottom <= box.visible.top) return;
      } else if (clipsWidth || clipsHeight) {
        return defects.add(`clipped: ${quote(box)} by ${describe(e)}`);
      } else if (!floats && parseFloat(style.borderRightWidth) > 0 && exceedsWidth(box.visible, limit)) {
        return defects.add(`outside its box: ${quote(box)} leaves ${describe(e)}`);
      }
      floats ||= style.position === "absolute" || style.position === "fixed";
    }
    const page = { left: -scrollX, right: document.documentElement.clientWidth - scrollX };
    if (exceedsWidth(box.visible, page)) defects.add(`outside the page: ${quote(box)}`);
  }

  function checkOverlaps(boxes) {
    boxes.sort((a, b) => a.rect.top - b.rect.top);
    boxes.forEach((a, i) => {
      for (let j = i + 1; j < boxes.length && boxes[j].rect.top < a.rect.bottom; j++) {
        const b = boxes[j];
        if (a.word && a.word === b.word) continue; // A word with an ellipsis has two rectangles, with and without its hidden part.
        const shared = a.region === b.region ? intersect(a.rect, b.rect) : intersect(a.visible, b.visible);
        if (shared.right - shared.left > tolerance && shared.bottom - shared.top > Math.min(slack(a.rect), slack(b.rect))) {
          defects.add(`overlap: ${quote(a)} and ${quote(b)}`);
        }
      }
    });
  }

  function check(root) {
    const boxes = measure(root);
    boxes.forEach(checkContainers);
    checkOverlaps(boxes);
    const { scrollWidth, clientWidth } = document.documentElement;
    if (scrollWidth > clientWidth) defects.add(`sideways scrolling: the page is ${scrollWidth} pixels wide`);
  }

  const closed = [...document.querySelectorAll("details:not([open], .menu)")];
  check(document.body);
  if (closed.length > 0) {
    const names = closed.map((details) => details.name); // Of the elements with the same name, only one could be open.
    closed.forEach((details) => Object.assign(details, { name: "", open: true }));
    check(document.body);
    closed.forEach((details, i) => Object.assign(details, { open: false, name: names[i] }));
  }
  // An open menu is meant to cover the page, so each menu is checked on its own.
  for (const menu of document.querySelectorAll("details.menu:not([open])")) {
    menu.open = true;
    check(menu);
    menu.open = false;
  }
  return [...defects];
})()
