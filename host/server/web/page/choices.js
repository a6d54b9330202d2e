// The choices in the view of ticks. The address holds them, so that it can be bookmarked.

/** The current choices. */
export const choices = () => new URLSearchParams(location.hash.slice("#ticks".length));

/** The address with other choices. An empty one is removed. @param {Record<string, string>} changes */
export function addressWith(changes) {
  const query = choices();
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, value);
    else query.delete(name);
  }
  return `#ticks?${query}`;
}

/** Changes some choices. @param {Record<string, string>} changes */
export function choose(changes) {
  location.hash = addressWith(changes);
}
