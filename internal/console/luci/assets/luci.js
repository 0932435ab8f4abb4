// Keeps a page up to date. The server says when something has changed, and htmx fetches
// the page again. Everything else works without this file.
"use strict";

const follow = document.getElementById("follow");
const stale = document.getElementById("stale");
const all = (selector) => [...document.querySelectorAll(selector)];
const refresh = () => htmx.trigger(follow, "refresh");
const silenceLimit = 35000; // milliseconds: two heartbeats of the server, and a bit
let stream, restore, pressed, missed;
let fresh = new Date();

// An old picture must never pass for the present one.
function markStale(reason) {
  const text = `This page shows the state at ${fresh.toLocaleTimeString()}. ${reason}`;
  if (stale.textContent !== text) stale.textContent = text;
}

// A browser has six connections for a server, so hidden tabs give theirs back.
function listen() {
  stream?.close();
  if (document.hidden) return;
  stream = new EventSource(follow.dataset.events);
  stream.onmessage = stream.onerror = refresh;
}
listen();
document.addEventListener("visibilitychange", listen);
addEventListener("pagehide", () => stream?.close());

// Poll if events do not come through, as behind some proxies.
setInterval(() => {
  if (document.hidden) return;
  if (stream.readyState === EventSource.CLOSED) listen();
  if (stale.textContent || new Date() - fresh > silenceLimit) refresh();
}, 5000);

follow.addEventListener("htmx:configRequest", (event) => {
  event.detail.path = location.pathname + location.search;
});

follow.addEventListener("htmx:afterRequest", ({ detail }) => {
  if (detail.xhr.status === 200) {
    fresh = new Date();
    stale.textContent = "";
  } else if (detail.xhr.status === 401) {
    markStale("Your login has ended; reload the page to log in again.");
  } else {
    markStale(detail.xhr.status ? "Reload it to see why." : "luci does not answer.");
  }
});

// A button that is replaced between press and release would lose the click.
addEventListener("pointerdown", (event) => (pressed = event.button === 0));
for (const end of ["pointerup", "pointercancel", "blur"]) {
  addEventListener(end, () => {
    if (missed) refresh();
    pressed = missed = false;
  });
}

// Ticks, focus and scroll positions survive an update.
const controls = "#live a, #live button, #live input, #live .scroll, #clusters a";
const identity = (e) => ["href", "formaction", "aria-label"].map((a) => e.getAttribute(a)).join();

document.addEventListener("htmx:beforeSwap", ({ detail }) => {
  if (pressed) {
    detail.shouldSwap = false;
    missed = true;
    return;
  }
  const before = new Map(all("#live :checked, #live .scroll").map((e) => [identity(e), [e.checked, e.scrollLeft]]));
  const focus = document.activeElement.matches(controls) && identity(document.activeElement);
  restore = () => {
    for (const e of all("#live input, #live .scroll")) {
      if (before.has(identity(e))) [e.checked, e.scrollLeft] = before.get(identity(e));
    }
    if (focus) all(controls).find((e) => identity(e) === focus)?.focus({ preventScroll: true });
  };
});
document.addEventListener("htmx:afterSwap", () => restore());

// Screen readers announce the health when it is replaced, so do that only for news.
document.addEventListener("htmx:oobBeforeSwap", ({ detail }) => {
  if (detail.target.id === "health") detail.shouldSwap = detail.fragment.textContent !== detail.target.textContent;
});

document.querySelector("[type=search]")?.addEventListener("input", ({ target }) => {
  const url = new URL(location);
  url.searchParams.set("q", target.value);
  url.searchParams.delete("from");
  history.replaceState(null, "", url);
  refresh();
});
