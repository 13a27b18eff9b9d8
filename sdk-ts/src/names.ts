/** Lock names: escaping (HF-1.5) and overlap (HF-11.5). */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

import { invalidArgument } from "./errors.js";
import type { Claim } from "./types.js";
import { checkValue, STRING } from "./validate.js";

const MAX_ESCAPED_BYTES = 200;
/** Followed by `%%` and 64 hex digits. */
const HASHED_PREFIX_BYTES = 134;

/**
 * Escapes any string, such as a URL or a file path, into one segment of a lock name. Every SDK and the CLI
 * return the same result (HF-1.5). A result longer than 200 bytes is shortened with a SHA-256 hash.
 *
 * ```ts
 * client.lock(`pages/${escapeSegment("https://example.com/a")}`);
 * ```
 *
 * @throws `INVALID_ARGUMENT` if `text` is not a string.
 */
export function escapeSegment(text: string): string {
  checkValue("text", text, STRING);
  if (text === "") return "%";
  if (text === "." || text === "..") return "%2E".repeat(text.length);
  const bytes = utf8(text);
  const escaped = Array.from(bytes.subarray(0, MAX_ESCAPED_BYTES + 1), escapeByte).join("");
  if (escaped.length <= MAX_ESCAPED_BYTES) return escaped;
  return `${escaped.slice(0, HASHED_PREFIX_BYTES)}%%${bytesToHex(sha256(bytes))}`;
}

function escapeByte(byte: number): string {
  const char = String.fromCharCode(byte);
  return /[\w.~-]/.test(char) ? char : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
}

/** Encodes text as UTF-8 but keeps unpaired surrogates, all of which `TextEncoder` would turn into U+FFFD. */
function utf8(text: string): Uint8Array {
  const encoder = new TextEncoder();
  const bytes = text.split(/(\p{Surrogate})/u).flatMap((part, i) => {
    if (i % 2 === 0) return [...encoder.encode(part)];
    const unit = part.charCodeAt(0);
    return [0xe0 | (unit >> 12), 0x80 | ((unit >> 6) & 0x3f), 0x80 | (unit & 0x3f)];
  });
  return Uint8Array.from(bytes);
}

/** A multiset of names. The cost of an operation depends on the depth of its names, not on the size of the set. */
export class NameSet {
  readonly #names = new Map<string, number>();
  /** For each ancestor, the number of names below it. */
  readonly #ancestors = new Map<string, number>();

  constructor(claims: readonly Claim[]) {
    this.count(claims, 1);
  }

  /** Adds (1) or removes (-1) the names of some claims. */
  count(claims: readonly Claim[], delta: 1 | -1): void {
    for (const { name } of claims) {
      adjust(this.#names, name, delta);
      for (const ancestor of ancestors(name)) adjust(this.#ancestors, ancestor, delta);
    }
  }

  /** Reports whether a claim is equal to, above or below a name in the set. */
  overlaps(claims: readonly Claim[]): boolean {
    return claims.some(
      ({ name }) => this.#names.has(name) || this.#ancestors.has(name) || ancestors(name).some((a) => this.#names.has(a)),
    );
  }
}

function adjust(counts: Map<string, number>, name: string, delta: number): void {
  const count = (counts.get(name) ?? 0) + delta;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}

function ancestors(name: string): string[] {
  const found: string[] = [];
  for (let i = name.indexOf("/"); i >= 0; i = name.indexOf("/", i + 1)) found.push(name.slice(0, i));
  return found;
}

/** Such as `[object Object]`, also after `escapeSegment`. */
const DEFAULT_TEXT = /\[object [A-Z]\w*\]|%5Bobject%20[A-Z]\w*%5D/;

/** Throws `INVALID_ARGUMENT` for a name with an object's default text, which all such objects share (HF-11.36). */
export function checkNames(claims: readonly Claim[]): void {
  for (const { name } of claims) {
    if (!DEFAULT_TEXT.test(name)) continue;
    const hint = "build it from a value that identifies the object, such as its ID, and await a promise first";
    throw invalidArgument("name", `${JSON.stringify(name)} contains an object's default text: ${hint}`, { hint });
  }
}
