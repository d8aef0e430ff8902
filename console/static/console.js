"use strict";
// Everything works without this script. It tells the server the time zone, loads what takes
// long, and repeats what changes by itself.

const page = document.documentElement;
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;

if (zone) {
  const cookie = "xpd_zone=" + encodeURIComponent(zone);
  if (!document.cookie.includes(cookie)) {
    document.cookie = cookie + "; path=/console/; max-age=31536000; samesite=strict" + (location.protocol === "https:" ? "; secure" : "");
  }
  // Once: not where the browser keeps no cookies.
  if ("zone" in page.dataset && page.dataset.zone !== zone && document.cookie.includes(cookie)) {
    location.reload();
  }
}

// A part is sorted and cut as the address of its page says.
function addressOf(part) {
  const to = new URL(part, location.href);
  for (const [name, value] of new URLSearchParams(location.search)) {
    if (name === "sort" || name === "rows") to.searchParams.set(name, value);
  }
  return to;
}

// What comes may say that there is more to come: where, and after how many seconds.
async function fill(place, from) {
  place.setAttribute("aria-busy", "true");
  try {
    const answer = await fetch(addressOf(from));
    if (answer.ok && !answer.redirected) {
      const text = await answer.text();
      const had = place.contains(document.activeElement) && document.activeElement.getAttribute("href");
      place.innerHTML = text;
      [...place.querySelectorAll("a")].find((a) => a.getAttribute("href") === had)?.focus();
      const again = place.querySelector("[data-again]");
      if (again) setTimeout(() => fill(place, again.dataset.again), 1000 * (again.dataset.after ?? 0));
    }
  } catch {
    // the link that stands there leads to the same
  }
  place.removeAttribute("aria-busy");
}

// One after the other, as a report is work for the server.
async function load() {
  const places = document.querySelectorAll("[data-load]");
  for (const place of places) {
    await fill(place, place.dataset.load);
    place.removeAttribute("data-load");
    const meant = document.getElementById(location.hash.slice(1));
    if (place.contains(meant)) meant.scrollIntoView();
  }
}

// A part of a page that changes by itself, until somebody wants it to stand still.
function follow(part) {
  const still = document.querySelector("[data-still]");
  let last = part.innerHTML;
  still.hidden = false;
  still.addEventListener("click", () => {
    const pressed = still.getAttribute("aria-pressed") !== "true";
    still.setAttribute("aria-pressed", String(pressed));
  });
  const look = async () => {
    if (!document.hidden && still.getAttribute("aria-pressed") !== "true" && !part.contains(document.activeElement)) {
      try {
        const answer = await fetch(addressOf(part.dataset.follow));
        if (answer.ok && !answer.redirected) {
          const text = await answer.text();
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
    setTimeout(look, 2000);
  };
  setTimeout(look, 2000);
}

// What was typed and not sent is not lost by a wrong click.
for (const form of document.querySelectorAll(".editor")) {
  let typed = !("zone" in page.dataset); // shown again as it was sent
  form.addEventListener("input", () => { typed = true; });
  form.addEventListener("submit", () => { typed = false; });
  addEventListener("beforeunload", (event) => {
    if (typed) event.preventDefault();
  });
}

load();
document.querySelectorAll("[data-follow]").forEach(follow);
