// The pages work without this script. It adds live updates, the choice of theme, and signing in
// from an address that ends in #token=...
"use strict";

const root = document.documentElement;
const byId = (id) => document.getElementById(id);

// Times in milliseconds.
const refreshPause = 1500;
const answerPatience = 5000; // The answer takes 3 s in an outage, because the node waits for the owners.
const answerTimeout = 30000;

// Storage may be disabled. The theme then follows the system again on the next page.
try {
  root.dataset.theme = localStorage.getItem("oarlock-theme") ?? "";
} catch {}

function setUpTheme() {
  const button = byId("theme");
  const isDark = () =>
    root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  const label = () => (button.textContent = isDark() ? "Light" : "Dark");
  button.addEventListener("click", () => {
    root.dataset.theme = isDark() ? "light" : "dark";
    label();
    try {
      localStorage.setItem("oarlock-theme", root.dataset.theme);
    } catch {}
  });
  label();
  button.hidden = false;
}

// signInFromAddress reports whether the address had a token. The token leaves the history at once.
function signInFromAddress() {
  if (!location.hash.startsWith("#token=")) return false;
  let token = location.hash.slice("#token=".length);
  history.replaceState(null, "", location.pathname + location.search);
  try {
    token = decodeURIComponent(token);
  } catch {} // The token has a percent sign that was pasted without an escape.
  if (byId("sign-in")) {
    byId("token").value = token; // This form may carry an edit.
    byId("sign-in").submit();
    return true;
  }
  const form = Object.assign(document.createElement("form"), { method: "post", action: byId("main").dataset.signIn });
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "token", value: token }));
  document.body.append(form);
  form.submit();
  return true;
}

// patch gives a node the children of next. It replaces only what differs, so that other text stays selected.
function patch(node, next) {
  const wanted = [...next.childNodes];
  for (const surplus of [...node.childNodes].slice(wanted.length)) surplus.remove();
  wanted.forEach((child, i) => {
    const old = node.childNodes[i];
    if (old?.nodeName === "DETAILS" && child.nodeName === "DETAILS") child.open = old.open;
    if (!old) node.append(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, child);
    else old.replaceWith(child);
  });
}

// update brings a live region up to date. The focus stays on a link with the same target, so that Enter
// never acts on a row that has moved there. If the focused element is gone, the focus goes to its card.
function update(region, next) {
  const focused = document.activeElement;
  const hadFocus = region.contains(focused);
  const href = focused.getAttribute("href");
  const card = focused.closest("section[id]")?.id;
  const sameLinks = () => [...region.querySelectorAll("a")].filter((a) => a.getAttribute("href") === href);
  const position = sameLinks().indexOf(focused);
  region.className = next.className;
  patch(region, next);
  if (!hadFocus) return;
  const choices = href === null ? [focused] : [sameLinks()[position], sameLinks()[0]];
  // An element that is removed or folded away refuses the focus.
  for (const choice of [...choices, byId(card), byId("main")]) {
    choice?.focus({ preventScroll: true });
    if (choice === document.activeElement) return;
  }
}

// A page that cannot be loaded again, such as a confirmation, takes only the verdict from another page.
const takesOnlyVerdict = (form) => !form && !("refresh" in document.body.dataset);
const liveRegions = (form) => [...document.querySelectorAll(takesOnlyVerdict(form) ? "#chip, #alerts" : "[data-live]")];

// hasEdit reports whether the user would lose typed text if the page were left.
const hasEdit = () => [...document.querySelectorAll("textarea")].some((field) => field.value !== field.defaultValue);

// load fetches the page again, or repeats its form, and shows the result. It returns why the page's content
// is not current, or "". The verdict is updated even then.
async function load(form) {
  const response = await fetch(form?.action ?? (takesOnlyVerdict(form) ? "timeline" : location.href), {
    method: form ? "POST" : "GET",
    signal: AbortSignal.timeout(answerTimeout),
  });
  if (form?.inert) return ""; // The user has pressed a button meanwhile.
  if (response.redirected && !takesOnlyVerdict(form) && !hasEdit()) {
    location.replace(response.url);
    return "";
  }
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!page.getElementById("alerts")) throw new Error("the answer has status " + response.status + ", and is not from the node");
  const regions = liveRegions(form);
  const error = page.querySelector("#error .notice");
  if (form && error && response.status === 409) {
    // Someone has undone the drain, or the node is down. Another request could begin a new drain.
    form.inert = true;
    form.closest("section").replaceWith(page.getElementById("error"));
    return "";
  }
  if (!error && !regions.every((region) => page.getElementById(region.id))) {
    if (hasEdit()) return "the sign-in has ended. Your edit is kept, and saving it asks you to sign in.";
    if (form) form.submit();
    else location.reload(); // The session has ended, or an error has passed.
    return "";
  }
  let problem = "";
  for (const region of regions) {
    const next = page.getElementById(region.id);
    if (next) update(region, next);
    else problem = error.textContent;
    region.toggleAttribute("data-stale", !next);
  }
  return problem;
}

// showStale says since when the page is stale, and why. An empty cause removes the notice. If the node is
// silent, the notice goes on with the advice that the node has left in the page.
function showStale(since, cause, isSilent) {
  const text = cause && `Not updated since ${since.toISOString().slice(0, 19).replace("T", " ")} UTC: ${cause}`;
  const notice = document.createElement("p");
  notice.append(text, ...((isSilent && byId("silence")?.cloneNode(true).childNodes) || []));
  patch(byId("offline"), notice);
  byId("offline").hidden = !text;
}

// loading is the latest call of load.
let loading = Promise.resolve();

// submitOnce disables a confirmation once it is sent, because Cancel could no longer stop the action. It lets a
// repeated request end first, which could otherwise begin a drain again after Cancel has undone it.
function submitOnce(form) {
  addEventListener("pageshow", () => (form.inert = false));
  form.addEventListener("submit", async (event) => {
    form.inert = true;
    if (!("repeat" in form.dataset)) return;
    event.preventDefault();
    await loading.catch(() => {});
    form.action = event.submitter.getAttribute("formaction") ?? form.action;
    form.submit();
  });
}

// keepPlace scrolls a list to where the user has left it through a link that leads back.
function keepPlace() {
  const key = "oarlock-place " + location.pathname + byId("report").dataset.here;
  try {
    const top = sessionStorage.getItem(key);
    sessionStorage.removeItem(key);
    if (top) scrollTo(0, Number(top));
  } catch {} // Storage may be disabled.
  document.addEventListener("click", (event) => {
    if (!event.target.closest("a[href*='back=']")) return;
    try {
      sessionStorage.setItem(key, scrollY);
    } catch {}
  });
}

async function keepFresh(form) {
  let updated = new Date();
  let paused = false;
  const markStale = (cause, isSilent) => {
    for (const region of liveRegions(form)) region.toggleAttribute("data-stale", true);
    showStale(updated, cause, isSilent);
  };
  byId("pause")?.addEventListener("click", (event) => {
    paused = !paused;
    event.target.textContent = paused ? "Resume updates" : "Pause updates";
    event.target.classList.toggle("primary", paused);
    markStale(paused ? "updates are paused" : "waiting for the next update");
  });
  byId("pause")?.removeAttribute("hidden");
  // A hidden tab or a sleeping computer makes no requests, so its page is old when the user returns.
  const checkAge = () => {
    const isOld = Date.now() - updated > 2 * answerPatience + refreshPause;
    if (isOld && byId("offline").hidden) markStale("waiting for the next update");
  };
  document.addEventListener("visibilitychange", checkAge);
  for (let took = 0; ; ) {
    // A node that answers slowly is asked less often.
    await new Promise((resolve) => setTimeout(resolve, refreshPause + Math.min(took, refreshPause)));
    checkAge();
    if (form ? form.inert : paused || document.hidden) continue;
    const began = performance.now();
    const overdue = setTimeout(markStale, answerPatience, "the node does not answer", true);
    try {
      loading = load(form);
      const problem = await loading;
      if (!problem) updated = new Date();
      showStale(updated, problem);
    } catch (error) {
      markStale(error.name === "Error" ? error.message : "the node does not answer", true);
    }
    clearTimeout(overdue);
    if (paused) markStale("updates are paused");
    took = performance.now() - began;
  }
}

document.addEventListener("DOMContentLoaded", () => {
  if (signInFromAddress()) return;
  addEventListener("hashchange", signInFromAddress); // Adding a fragment to an open page loads nothing.
  setUpTheme();
  keepPlace();
  document.querySelectorAll("form[data-single]").forEach(submitOnce);
  const form = document.querySelector("form[data-repeat]");
  if (form || "refresh" in document.body.dataset || byId("chip").hasChildNodes()) keepFresh(form);
});
