"use strict";
// The console works without this script. The script sends the browser's time zone to the server,
// loads slow page parts, and refreshes live parts.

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
// data-again and the delay in seconds in data-after.
async function loadPart(container, url) {
  container.setAttribute("aria-busy", "true");
  try {
    const response = await fetch(partURL(url));
    if (response.ok && !response.redirected) {
      const text = await response.text();
      const focusedLink = container.contains(document.activeElement) && document.activeElement.getAttribute("href");
      container.innerHTML = text;
      [...container.querySelectorAll("a")].find((a) => a.getAttribute("href") === focusedLink)?.focus();
      const again = container.querySelector("[data-again]");
      if (again) setTimeout(() => loadPart(container, again.dataset.again), 1000 * (again.dataset.after ?? 0));
    }
  } catch {
    // The container keeps its fallback link, which leads to the same content.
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

// Warn before the user leaves a form that has unsaved input.
for (const form of document.querySelectorAll(".editor")) {
  let unsaved = !("zone" in page.dataset); // The response to a POST shows input that is not saved yet.
  form.addEventListener("input", () => { unsaved = true; });
  form.addEventListener("submit", () => { unsaved = false; });
  addEventListener("beforeunload", (event) => {
    if (unsaved) event.preventDefault();
  });
}

loadSlowParts();
document.querySelectorAll("[data-follow]").forEach(autoRefresh);
