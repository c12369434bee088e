// The pages work without this script. It adds live updates, the choice of theme, and signing in
// from an address that ends in #token=...
"use strict";

const root = document.documentElement;
const byId = (id) => document.getElementById(id);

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
  const token = decodeURIComponent(location.hash.slice("#token=".length));
  history.replaceState(null, "", location.pathname + location.search);
  const action = "sign-in?next=" + location.pathname.split("/").pop();
  const form = Object.assign(document.createElement("form"), { method: "post", action });
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "token", value: token }));
  document.body.append(form);
  form.submit();
  return true;
}

// update replaces the live regions that have changed. It keeps the focus and any selected text.
function update(page) {
  for (const region of document.querySelectorAll("[data-live]")) {
    const next = page.getElementById(region.id);
    const selection = getSelection();
    if (next.isEqualNode(region) || (!selection.isCollapsed && region.contains(selection.anchorNode))) continue;
    const links = (node) => [...node.querySelectorAll("a")];
    const href = document.activeElement.getAttribute("href");
    const same = (node) => links(node).filter((a) => a.getAttribute("href") === href);
    const focused = same(region).indexOf(document.activeElement);
    region.className = next.className;
    region.replaceChildren(...next.childNodes);
    if (focused >= 0) (same(region)[focused] ?? same(region)[0] ?? byId("main")).focus({ preventScroll: true });
  }
}

// load fetches the page again, or repeats its form, and shows the result.
async function load(form) {
  const response = await fetch(form ? form.action : location.href, {
    method: form ? "POST" : "GET",
    signal: AbortSignal.timeout(30000),
  });
  if (response.redirected) return location.replace(response.url);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if ([...document.querySelectorAll("[data-live]")].every((region) => page.getElementById(region.id))) return update(page);
  const error = page.querySelector("#error .notice");
  if (error || !page.getElementById("main")) throw new Error(error?.textContent ?? "status " + response.status);
  if (form) form.submit();
  else location.reload(); // The session has ended, or an error has passed.
}

async function keepFresh(form) {
  let paused = false;
  byId("pause")?.addEventListener("click", (event) => {
    paused = !paused;
    event.target.textContent = paused ? "Resume updates" : "Pause updates";
    event.target.classList.toggle("primary", paused);
  });
  byId("pause")?.removeAttribute("hidden");
  for (let updated = new Date(), took = 0; ; ) {
    await new Promise((resolve) => setTimeout(resolve, 1500 + Math.min(2 * took, 3500)));
    if (!form && (paused || document.hidden)) continue;
    const began = performance.now();
    let problem = "";
    try {
      await load(form);
      updated = new Date();
    } catch (error) {
      const cause = error instanceof TypeError ? "the node does not answer" : error.message;
      problem = `Not updated since ${updated.toISOString().slice(11, 19)} UTC: ${cause}`;
    }
    took = performance.now() - began;
    if (byId("offline").textContent !== problem) byId("offline").textContent = problem;
    byId("offline").hidden = !problem;
    document.body.classList.toggle("stale", Boolean(problem));
  }
}

document.addEventListener("DOMContentLoaded", () => {
  if (signInFromAddress()) return;
  setUpTheme();
  const address = new URL(location.href);
  if (address.searchParams.has("done")) {
    // Only this parameter is cut out, because re-encoding would damage keys that are not UTF-8.
    history.replaceState(null, "", location.href.replace(/[?&]done=[a-z-]*$/, ""));
  }
  const form = document.querySelector("form[data-repeat]");
  if (form || "refresh" in document.body.dataset) keepFresh(form);
});
