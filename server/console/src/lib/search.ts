// Upper case comes first, because a letter can have several lower-case forms, such as σ and ς. The server maps a
// letter to one letter, so ß does not become SS, and İ loses its dot.
function foldLetter(letter: string) {
  const upper = letter.toUpperCase();
  return [...(upper.length === letter.length ? upper : letter).toLowerCase()][0];
}

/** Returns the form in which the server compares texts in a search (HF-9.6). */
const fold = (text: string) => Array.from(text.normalize(), foldLetter).join("").normalize();

/** Reports whether a text contains `query`, ignoring case and whether an accented letter is one code point or several. */
export const contains = (text: string, query: string) => fold(text).includes(fold(query));

const graphemes = new Intl.Segmenter();

/** Splits a text around the characters in which `contains` first finds `query`. */
export function findMatch(text: string, query: string) {
  if (!query) return undefined;
  const needle = fold(query);
  const at = fold(text).indexOf(needle);
  if (at < 0) return undefined;
  const parts = { before: "", match: "", after: "" };
  let end = 0;
  for (const { segment } of graphemes.segment(text)) {
    const start = end;
    end += fold(segment).length;
    if (end <= at) parts.before += segment;
    else if (start < at + needle.length) parts.match += segment;
    else parts.after += segment;
  }
  return parts;
}
