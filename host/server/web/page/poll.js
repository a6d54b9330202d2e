// Keeps a part of the page up to date, or marks it as old.

import { byId, element, message } from "./dom.js";
import { clock } from "./format.js";

/** After this time without an answer, the part is marked. */
const LATE_MS = 3000;
/** A node ends each connection sooner. */
const TIMEOUT_MS = 11000;
/** A costly answer is followed by a pause so many times as long, which spares the node. */
const REST = 3;

/**
 * Asks for a URL until the signal, and draws each answer into the element with this id. It rests
 * while the tab is hidden, and ends after a denial.
 * @template Answer
 * @param {{id: string, url: string, everyMs: number, isCostly?: boolean, signal: AbortSignal}} options
 * @param {(answer: Answer) => void} draw
 */
export async function poll({ id, url, everyMs, isCostly, signal }, draw) {
  const part = byId(id);
  const notice = element("p.notice.failure.bad");
  notice.role = "alert";
  part.before(notice);
  part.hidden = true;
  signal.addEventListener("abort", () => notice.remove());
  let drawnAt = 0;

  /** @param {string} why */
  function markOld(why) {
    if (signal.aborted) return;
    part.classList.add("stale");
    const since =
      !part.hidden && element("b", ` The figures below are from ${clock(drawnAt)} UTC.`);
    const text = element("span", ...message(why), since);
    if (!text.isEqualNode(notice.firstChild)) notice.replaceChildren(text);
  }

  while (!signal.aborted) {
    const begun = performance.now();
    const late = setTimeout(
      () => notice.firstChild ?? markOld("The node has not answered yet."),
      LATE_MS,
    );
    const { status, text } = await get(url, signal);
    clearTimeout(late);
    if (signal.aborted) return;
    let pauseMs = everyMs;
    if (isCostly && status !== 0) pauseMs = Math.max(everyMs, REST * (performance.now() - begun));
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
      notice.replaceChildren();
      if (pauseMs > everyMs + LATE_MS)
        notice.append(`Answers are slow. This one is from ${clock(drawnAt)} UTC.`);
    } else {
      const isDenied = status === 401 || status === 403;
      part.hidden ||= isDenied;
      markOld(`${text.charAt(0).toUpperCase()}${text.slice(1).trim()}.`);
      if (isDenied) return;
    }
    const due = Date.now() + pauseMs;
    // A hidden tab gets no frames.
    await new Promise((wake) => setTimeout(() => requestAnimationFrame(wake), pauseMs));
    if (Date.now() > due + LATE_MS) markOld("The page was asleep.");
  }
}

/** The status is 0 without an answer. @param {string} url @param {AbortSignal} signal */
async function get(url, signal) {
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
