// Keeps a page up to date, and fills and filters its log.
"use strict";

const MOST_LINES = 2000;
/** Milliseconds without an event after which the page is stale. */
const SILENCE = 4000;

/** @type {EventSource | undefined} */
let source;
let heardAt = Date.now();
/** Whether the log stays at its end, and its position when it was last scrolled. */
let [follows, scrolledTo] = [true, 0];

/**
 * Makes `old` equal to `fresh` with few changes, so that focus, selection and typed text stay.
 * @param {ChildNode} old
 * @param {ChildNode} fresh
 */
function update(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  const areElements = old instanceof Element && fresh instanceof Element;
  if (!areElements || old.tagName !== fresh.tagName || old.id !== fresh.id) return old.replaceWith(fresh);
  if (old.hasAttribute("data-keep")) return;
  for (const name of old.getAttributeNames()) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  after.forEach((child, index) => (index < before.length ? update(before[index], child) : old.append(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

/**
 * Adds lines to the log, and hides those that the filters exclude.
 * @param {[string, string][]} lines The replica and the text of each.
 */
function showLog(lines) {
  const [log, search, choice, matches] = ["log", "search", "replica", "matches"].map((id) => document.getElementById(id));
  if (!log || !matches || !(search instanceof HTMLInputElement) || !(choice instanceof HTMLSelectElement)) return;
  log.onscroll = () => {
    follows = log.scrollHeight - log.scrollTop - log.clientHeight < 40 || (follows && log.scrollTop >= scrolledTo);
    scrolledTo = log.scrollTop;
  };
  for (const [replica, text] of lines) {
    const [line, name] = [document.createElement("p"), document.createElement("b")];
    name.append(replica);
    line.append(name, text);
    log.append(line);
    if (![...choice.options].some((option) => option.value === replica)) {
      const next = [...choice.options].find((option) => option.value.localeCompare(replica, "en", { numeric: true }) > 0);
      choice.add(new Option(replica, replica), next);
    }
  }
  while (log.childElementCount > MOST_LINES) log.firstChild?.remove();
  let shown = 0;
  for (const line of log.querySelectorAll("p")) {
    const isChosen = !choice.value || line.firstChild?.textContent === choice.value;
    line.hidden = !(isChosen && line.lastChild?.textContent?.toLowerCase().includes(search.value.toLowerCase()));
    if (!line.hidden) shown += 1;
  }
  matches.textContent = `${shown} of ${log.childElementCount} lines`;
  if (follows) log.scrollTop = log.scrollHeight;
}

/** A hidden tab closes its connection: a browser opens only six to one server. */
function connect() {
  source?.close();
  if (document.hidden) return;
  let isWaiting = false;
  source = new EventSource(`${location.pathname}/events${location.search}`);
  source.onopen = () => document.getElementById("log")?.replaceChildren();
  source.onmessage = (event) => {
    const { html, lines } = JSON.parse(event.data);
    const page = html && new DOMParser().parseFromString(html, "text/html");
    // A tab that was hidden keeps its content until there is new data, and says that it is stale.
    if (page) isWaiting = page.getElementById("connecting") && !document.getElementById("connecting");
    if (isWaiting) return;
    heardAt = Date.now();
    if (page) {
      const log = document.getElementById("log");
      document.title = page.title;
      update(document.body, page.body);
      // A new log needs the earlier lines too.
      if (!log && document.getElementById("log")) return connect();
    }
    if (lines.length > 0) showLog(lines);
    showSilence();
  };
}

function showSilence() {
  const isSilent = Date.now() - heardAt > SILENCE;
  const banner = document.getElementById("offline");
  if (!banner || document.hidden || isSilent === document.documentElement.classList.contains("offline")) return;
  document.documentElement.classList.toggle("offline", isSilent);
  banner.textContent = isSilent ? "This data is stale: waiting for hoist ui. If it has ended, start it and open the new link." : "";
}

document.addEventListener("visibilitychange", connect);
document.addEventListener("input", () => showLog([]));
document.addEventListener("change", () => showLog([]));
document.addEventListener("click", async ({ target }) => {
  if (!(target instanceof Element) || !target.hasAttribute("data-copy")) return;
  await navigator.clipboard.writeText(target.previousSibling?.textContent ?? "");
  target.textContent = "Copied";
});
setInterval(showSilence, 500);
connect();
