// Numbers and times as text.

const GROUPED = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });

/** A whole number with its digits in groups, or a dash. @param {number | null | undefined} number */
export const count = (number) => (typeof number === "number" ? GROUPED.format(number) : "–");

/** A number with its noun. @param {number} number @param {string} noun */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** The sum of some numbers. @param {number[]} numbers */
export const sum = (numbers) => numbers.reduce((all, one) => all + one, 0);

/** Bytes in their largest binary unit. @param {number} number */
export function bytes(number) {
  const power = Math.floor(Math.log2(Math.max(number, 1)) / 10);
  const unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power];
  return `${Number((number / 1024 ** power).toFixed(1))} ${unit}`;
}

/** A rough length of time. @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${count(seconds)} s`;
  if (seconds < 7200) return `${count(seconds / 60)} min`;
  return seconds < 172800 ? `${count(seconds / 3600)} h` : `${count(seconds / 86400)} days`;
}

/** Date and time in UTC. @param {number} ms */
export const dateTime = (ms) => new Date(ms).toISOString().slice(0, 19).replace("T", " ");

/** The time of day in UTC. @param {number} ms */
export const clock = (ms) => dateTime(ms).slice(11);

/** `DUAL_WRITE` and `NotOwner` in plain words. @param {string} name */
export const words = (name) => name.replace(/(?<=[a-z])(?=[A-Z])|_/g, " ").toLowerCase();

/**
 * A function that pads exact decimals with zeros, so that the points of a column line up.
 * @param {(string | null)[]} column
 * @returns {(decimal: string | null) => string}
 */
export function aligned(column) {
  const most = Math.max(0, ...column.map((decimal) => decimal?.split(".")[1]?.length ?? 0));
  return (decimal) => {
    if (decimal === null) return "–";
    const [whole, part = ""] = decimal.split(".");
    return most > 0 ? `${whole}.${part.padEnd(most, "0")}` : whole;
  };
}

/** The first names of a list. @param {string[]} names */
export const someOf = (names) =>
  names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");

/** How long ago something was. @param {number} seconds */
export const age = (seconds) =>
  seconds < -5 ? `${duration(-seconds)} in the future` : `${duration(Math.max(0, seconds))} ago`;

/** A time of the node, without its letters. @param {string} time */
export const timeText = (time) => time.replace("T", " ").replace("Z", "");

/** A message of a node as a sentence. @param {string} text */
export const sentence = (text) =>
  `${text.charAt(0).toUpperCase()}${text.slice(1).trimEnd().replace(/\.$/, "")}.`;
