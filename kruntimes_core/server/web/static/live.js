// Decides when the page takes updates, and says so. htmx receives them and replaces the view.
"use strict";
{
  const SILENCE_MILLISECONDS = 35000; // an answer may take 30 s
  const TONES = { Live: "good", Held: "busy", Disconnected: "error" };
  const [view, stream, subscription, controls, status, pause] =
    ["view", "stream", "subscription", "controls", "status", "pause"].map((id) => document.getElementById(id));
  let paused = false;
  let pressed = false;
  let pointedAt = -Infinity;
  let silence;

  const say = (state) => {
    if (status.textContent === state) return; // a screen reader announces each change
    status.textContent = state;
    status.className = TONES[state] ?? "none";
    status.title = state === "Held" ? "Updates wait while you select text or are on a link" : "";
    view.classList.toggle("stale", state === "Disconnected");
  };

  // A port-forward can die without closing the connection.
  const expectEvent = () => {
    clearTimeout(silence);
    silence = setTimeout(() => subscribe("Disconnected"), SILENCE_MILLISECONDS);
  };

  // A hidden or paused page closes its stream, so the scheduler computes nothing for it.
  const subscribe = (state = "Connecting") => {
    const wanted = !paused && !document.hidden;
    htmx.swap(stream, wanted ? subscription.innerHTML : "", { swapStyle: "innerHTML" });
    say(wanted ? state : "Paused");
    if (wanted) expectEvent();
    else clearTimeout(silence);
  };

  // An update could take away the selection, the keyboard's place, or the link that is about to be clicked.
  const inUse = () =>
    pressed ||
    performance.now() - pointedAt < 2000 ||
    view.querySelector(":focus-visible") !== null ||
    (!getSelection().isCollapsed && getSelection().containsNode(view, true));

  // Nodes that did not change stay, so that a screen reader and the browser's search keep their place.
  const replaceChanged = (parent, wanted) => {
    const [before, after] = [[...parent.childNodes], [...wanted.childNodes]];
    before.forEach((node, index) => {
      const next = after[index];
      if (!next) node.remove();
      else if (node.cloneNode().isEqualNode(next.cloneNode())) replaceChanged(node, next);
      else node.replaceWith(next);
    });
    for (const node of after.slice(before.length)) parent.append(node);
  };
  htmx.defineExtension("changed", {
    handleSwap(style, target, fragment) {
      replaceChanged(target, fragment);
      return true;
    },
  });

  stream.addEventListener("htmx:sseOpen", () => say("Live"));
  stream.addEventListener("htmx:sseError", () => say("Disconnected"));
  stream.addEventListener("htmx:sseBeforeMessage", (event) => {
    expectEvent();
    if (inUse()) event.preventDefault();
    say(event.defaultPrevented ? "Held" : "Live");
  });

  view.addEventListener("pointermove", (event) => {
    pointedAt = event.target.closest("td a") ? performance.now() : -Infinity;
  });
  view.addEventListener("pointerdown", () => (pressed = true));
  for (const end of ["pointerup", "pointercancel", "contextmenu"]) addEventListener(end, () => (pressed = false));

  pause.addEventListener("click", () => {
    paused = !paused;
    pause.textContent = paused ? "Resume" : "Pause";
    subscribe();
  });
  addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    getSelection().removeAllRanges();
    view.focus({ preventScroll: true });
  });

  // Keeps empty filters out of the address.
  document.querySelector("form").addEventListener("formdata", ({ formData }) => {
    for (const [name, value] of [...formData]) if (!value) formData.delete(name);
  });

  controls.hidden = false;
  for (const change of ["DOMContentLoaded", "visibilitychange"]) document.addEventListener(change, () => subscribe());
}
