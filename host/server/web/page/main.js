// Chooses the view by the address, and the colours by the system or the button.

import { openClients } from "./clients.js";
import { openCluster } from "./cluster.js";
import { byId } from "./dom.js";
import { get } from "./poll.js";
import { openTicks } from "./ticks.js";

const VIEWS = { cluster: openCluster, clients: openClients, ticks: openTicks };
/** A node that takes longer gets the banner of the first view. */
const VISITOR_WITHIN_MS = 3000;

let leaving = new AbortController();

function route() {
  leaving.abort();
  leaving = new AbortController();
  const view = Object.entries(VIEWS).find(([name]) => location.hash.startsWith(`#${name}`));
  const [shown, open] = view ?? ["cluster", openCluster];
  for (const name of Object.keys(VIEWS)) {
    byId(`${name}-view`).hidden = name !== shown;
    byId(`${name}-link`).ariaCurrent = String(name === shown);
  }
  open(leaving.signal);
}

/** An identity with only some symbols or tables has only the view of ticks. */
async function restrictViews() {
  const { status, text } = await get("page/visitor", AbortSignal.timeout(VISITOR_WITHIN_MS));
  if (status !== 200 || !JSON.parse(text).is_restricted) return;
  for (const id of ["cluster-link", "clients-link", "for-monitors"]) byId(id).hidden = true;
  if (!location.hash.startsWith("#ticks"))
    history.replaceState(null, "", Object.assign(new URL(location.href), { hash: "ticks" }));
}

/** @param {boolean} isDark */
function setTheme(isDark) {
  document.documentElement.classList.toggle("dark", isDark);
  byId("theme").textContent = isDark ? "Light" : "Dark";
  dispatchEvent(new Event("theme"));
}

const system = matchMedia("(prefers-color-scheme: dark)");
const followSystem = () => setTheme(system.matches !== Boolean(sessionStorage.inverted));
system.addEventListener("change", followSystem);
byId("theme").addEventListener("click", () => {
  sessionStorage.inverted = sessionStorage.inverted ? "" : "yes";
  followSystem();
});
followSystem();

await restrictViews();
addEventListener("hashchange", route);
route();
