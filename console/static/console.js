"use strict";
// The console works without this script. The script sends the browser's time zone to the server,
// loads slow page parts and counters, refreshes live parts, adds Copy buttons, and closes menus.

const page = document.documentElement;
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;

if (zone) {
  const cookie = "xpd_zone=" + encodeURIComponent(zone);
  if (!document.cookie.includes(cookie)) {
    document.cookie = cookie + "; path=/console/; max-age=31536000; samesite=strict" + (location.protocol === "https:" ? "; secure" : "");
  }
  // Reload to show times in the browser's zone. Without cookies, the page would reload forever.
  if ("zone" in page.dataset && page.dataset.zone !== zone && document.cookie.includes(cookie)) {
    location.reload();
  }
}

// partURL returns the URL of a page part, with the sorting and pagination of the current page.
function partURL(part) {
  const to = new URL(part, location.href);
  for (const [name, value] of new URLSearchParams(location.search)) {
    if (name === "sort" || name === "rows") to.searchParams.set(name, value);
  }
  return to;
}

// loadPart loads a URL into a container. The response can request another load, with the URL in
// data-again. If that load fails, as it can during a failover, it is repeated.
async function loadPart(container, url) {
  container.setAttribute("aria-busy", "true");
  const loadAgain = (delay) => {
    const again = container.querySelector("[data-again]");
    if (again) setTimeout(() => loadPart(container, again.dataset.again), delay);
  };
  try {
    const response = await fetch(partURL(url));
    if (response.ok && !response.redirected) {
      const text = await response.text();
      const focusedLink = container.contains(document.activeElement) && document.activeElement.getAttribute("href");
      container.innerHTML = text;
      addCopyButtons(container);
      [...container.querySelectorAll("a")].find((a) => a.getAttribute("href") === focusedLink)?.focus();
      loadAgain(0);
    } else if (response.status > 500) {
      loadAgain(5000);
    }
  } catch {
    loadAgain(5000); // The container keeps its fallback link, which leads to the same content.
  }
  container.removeAttribute("aria-busy");
}

// loadSlowParts loads the parts one at a time, because reports are expensive for the server.
async function loadSlowParts() {
  const containers = document.querySelectorAll("[data-load]");
  for (const container of containers) {
    await loadPart(container, container.dataset.load);
    container.removeAttribute("data-load");
    const anchor = document.getElementById(location.hash.slice(1));
    if (container.contains(anchor)) anchor.scrollIntoView();
  }
}

// loadCounter adds a count to a link of the navigation. It does not wait for the slow parts, and they do not wait for it.
async function loadCounter(counter) {
  try {
    const response = await fetch(counter.dataset.counter, { redirect: "error" });
    if (response.ok) counter.innerHTML = await response.text();
  } catch {
    // The link works without its count.
  }
}

// autoRefresh reloads a live part every two seconds, unless the user has paused updates.
function autoRefresh(part) {
  const pauseButton = document.querySelector("[data-still]");
  let last = part.innerHTML;
  pauseButton.hidden = false;
  pauseButton.addEventListener("click", () => {
    const pressed = pauseButton.getAttribute("aria-pressed") !== "true";
    pauseButton.setAttribute("aria-pressed", String(pressed));
  });
  const refresh = async () => {
    if (!document.hidden && pauseButton.getAttribute("aria-pressed") !== "true" && !part.contains(document.activeElement)) {
      try {
        const response = await fetch(partURL(part.dataset.follow));
        if (response.ok && !response.redirected) {
          const text = await response.text();
          if (text !== last) {
            part.innerHTML = last = text;
            addCopyButtons(part);
          }
          part.classList.remove("stale");
        } else {
          part.classList.add("stale");
        }
      } catch {
        part.classList.add("stale");
      }
    }
    setTimeout(refresh, 2000);
  };
  setTimeout(refresh, 2000);
}

// copyText puts text on the clipboard and reports whether that worked. Browsers offer navigator.clipboard only over
// HTTPS and on localhost, so the fallback copies the selection of a temporary field next to the button.
async function copyText(text, button) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const field = Object.assign(document.createElement("textarea"), { value: text, readOnly: true, className: "hidden" });
    button.after(field);
    field.focus({ preventScroll: true });
    field.select();
    const copied = document.execCommand("copy");
    field.remove();
    button.focus();
    return copied;
  }
}

// Screen readers announce changes only in a live region that already exists.
const announcer = Object.assign(document.createElement("div"), { className: "hidden", ariaLive: "polite" });
document.body.append(announcer);

// addCopyButton adds a button that copies the value of the attribute data-copy or, if that is empty, the element's
// input value or text. Screen readers identify the button by data-copy-name, the element's label, or the text.
function addCopyButton(source) {
  const button = Object.assign(document.createElement("button"), { type: "button", className: "copy", textContent: "Copy" });
  const ownText = () => [...source.childNodes].filter((node) => node !== button).map((node) => node.textContent).join("").trim();
  const text = () => source.dataset.copy || (source.matches("input, textarea") ? source.value : ownText());
  const name = source.dataset.copyName || source.labels?.[0]?.textContent || source.ariaLabel || text().slice(0, 60);
  button.ariaLabel = "Copy " + name;
  let reset;
  button.addEventListener("click", async () => {
    const copied = await copyText(text(), button);
    button.textContent = copied ? "Copied" : "Not copied";
    announcer.textContent = copied ? "Copied to the clipboard." : "The browser refused to copy. Select the text and copy it manually.";
    clearTimeout(reset);
    reset = setTimeout(() => {
      button.textContent = "Copy";
      announcer.textContent = "";
    }, 3000);
  });
  if (source.matches("td, th, li, dd")) source.append(button); // These elements cannot have a button as a sibling.
  else source.after(button);
}

function addCopyButtons(container) {
  container.querySelectorAll("[data-copy]").forEach(addCopyButton);
}

// An open menu closes on Escape and on a click outside the menu.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    menu.open = false;
    menu.querySelector("summary").focus();
  }
});
document.addEventListener("click", (event) => {
  for (const menu of document.querySelectorAll("details.menu[open]")) {
    if (!menu.contains(event.target)) menu.open = false;
  }
});

addCopyButtons(document);
loadSlowParts();
document.querySelectorAll("[data-counter]").forEach(loadCounter);
document.querySelectorAll("[data-follow]").forEach(autoRefresh);
