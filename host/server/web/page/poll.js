// Keeps a part of the page up to date, or marks it as old.

import { byId, element, message, show } from "./dom.js";
import { clock, sentence } from "./format.js";

/** After this time without an answer, the part is marked. */
const LATE_MS = 3000;
/** A node ends each connection sooner. */
const TIMEOUT_MS = 11000;
/** A failed request is repeated after this time at most, unless it was costly. */
const RETRY_MS = 2000;
/** A costly answer is followed by a pause so many times as long, which spares the node. */
const REST = 3;

/**
 * Why parts are old, with the time of what they show. They share one banner, because one failure
 * mostly stops them all.
 * @type {Map<HTMLElement, {why: string, drawnAt: number | null}>}
 */
const troubles = new Map();

function drawBanner() {
  const all = [...troubles.values()];
  const stale = [...troubles].find(([part]) => part.classList.contains("stale"));
  const times = all.flatMap(({ drawnAt }) => drawnAt ?? []);
  show(
    "failure",
    ...message((stale?.[1] ?? all[0])?.why ?? ""),
    times.length > 0 &&
      element("b", ` The figures below are from ${clock(Math.min(...times))} UTC.`),
  );
}

/**
 * Asks for a URL until the signal, and draws each answer into the element with this id. It rests
 * while the tab is hidden, and ends after a denial.
 * @template Answer
 * @param {{id: string, url: string, everyMs: number, isCostly?: boolean, signal: AbortSignal}} options
 * @param {(answer: Answer) => void} draw
 */
export async function poll({ id, url, everyMs, isCostly, signal }, draw) {
  const part = byId(id);
  part.hidden = true;
  let drawnAt = 0;

  /** Tells why the part is old; `null` if it is not. @param {string | null} why */
  function tell(why) {
    if (why === null) troubles.delete(part);
    else troubles.set(part, { why, drawnAt: part.hidden ? null : drawnAt });
    drawBanner();
  }
  signal.addEventListener("abort", () => {
    part.classList.remove("stale");
    tell(null);
  });

  /** @param {string} why */
  function markOld(why) {
    if (signal.aborted) return;
    part.classList.add("stale");
    tell(why);
  }

  while (!signal.aborted) {
    const begun = performance.now();
    const late = setTimeout(
      () => troubles.has(part) || markOld("The node has not answered yet."),
      LATE_MS,
    );
    const { status, text } = await get(url, signal);
    clearTimeout(late);
    if (signal.aborted) return;
    const costMs = isCostly && status !== 0 ? REST * (performance.now() - begun) : 0;
    let pauseMs = Math.max(everyMs, costMs);
    if (status === 200) {
      part.hidden = false;
      try {
        draw(JSON.parse(text));
      } catch (error) {
        markOld("The node may run another version now. Reload the page.");
        throw error;
      }
      drawnAt = Date.now();
      part.classList.remove("stale");
      tell(pauseMs > everyMs + LATE_MS ? "Answers are slow." : null);
    } else {
      const isDenied = status === 401 || status === 403;
      part.hidden ||= isDenied;
      markOld(sentence(text));
      if (isDenied) return;
      if (status === 0 || status >= 500)
        pauseMs = Math.min(pauseMs, Math.max(RETRY_MS, costMs / REST));
    }
    const due = Date.now() + pauseMs;
    // A hidden tab gets no frames.
    await new Promise((wake) => setTimeout(() => requestAnimationFrame(wake), pauseMs));
    if (Date.now() > due + LATE_MS) markOld("The page was asleep.");
  }
}

/** The status is 0 without an answer. @param {string} url @param {AbortSignal} signal */
export async function get(url, signal) {
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    // The address of the page may have a login, which fetch refuses.
    const answer = await fetch(new URL(url, location.origin + location.pathname), {
      signal: limited,
    });
    return { status: answer.status, text: await answer.text() };
  } catch {
    return {
      status: 0,
      text: `the node at ${location.host} does not answer; wait for it, or open the page of another node`,
    };
  }
}
