/** Escaping and overlap of lock names. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";

import { escapeSegment, NameSet } from "../src/names.js";
import type { Claim } from "../src/types.js";
import { readVectors } from "./support/vectors.js";

test("HF-1.5: escapeSegment matches the shared vectors", () => {
  const { cases } = readVectors("escape.json") as { cases: { text: string; segment: string }[] };
  assert.ok(cases.length > 0);
  for (const { text, segment } of cases) assert.equal(escapeSegment(text), segment);
});

test("HF-1.5: unpaired surrogates stay distinct, also in the hash", () => {
  assert.equal(escapeSegment("\udfffa\ud800"), "%ED%BF%BFa%ED%A0%80");
  const hash = createHash("sha256")
    .update("a".repeat(200))
    .update(Uint8Array.of(0xed, 0xa0, 0x80))
    .digest("hex");
  assert.equal(escapeSegment(`${"a".repeat(200)}\ud800`), `${"a".repeat(134)}%%${hash}`);
});

test("HF-11.5: names overlap by whole segments", () => {
  const claim = (name: string): Claim[] => [{ name, mode: "shared" }];
  const names = new NameSet(claim("a/b"));
  const overlapping = ["a", "a/b", "a/b/c/d", "a/bc", "ab"].filter((n) => names.overlaps(claim(n)));
  assert.deepEqual(overlapping, ["a", "a/b", "a/b/c/d"]);
});
