/** Splits a text around the first occurrence of `query`, ignoring case in every script. */
export function findMatch(text: string, query: string) {
  const literal = query.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  const found = query ? new RegExp(literal, "iu").exec(text) : null;
  if (!found) return undefined;
  return { before: text.slice(0, found.index), match: found[0], after: text.slice(found.index + found[0].length) };
}
