// Chooses the view by the address, and the colours by the system or the button.

import { openCluster } from "./cluster.js";
import { byId } from "./dom.js";
import { openTicks } from "./ticks.js";

let leaving = new AbortController();

function route() {
  leaving.abort();
  leaving = new AbortController();
  const view = location.hash.startsWith("#ticks") ? "ticks" : "cluster";
  for (const name of ["cluster", "ticks"]) {
    byId(`${name}-view`).hidden = name !== view;
    byId(`${name}-link`).ariaCurrent = String(name === view);
  }
  (view === "ticks" ? openTicks : openCluster)(leaving.signal);
}

/** @param {boolean} isDark */
function setTheme(isDark) {
  document.documentElement.classList.toggle("dark", isDark);
  byId("theme").textContent = isDark ? "Light" : "Dark";
  dispatchEvent(new Event("theme"));
}

addEventListener("hashchange", route);
route();

const system = matchMedia("(prefers-color-scheme: dark)");
const followSystem = () => setTheme(system.matches !== Boolean(sessionStorage.inverted));
system.addEventListener("change", followSystem);
byId("theme").addEventListener("click", () => {
  sessionStorage.inverted = sessionStorage.inverted ? "" : "yes";
  followSystem();
});
followSystem();
