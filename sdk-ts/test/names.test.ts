/** Escaping, overlap and validation of lock names. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, before, describe, test } from "node:test";

import { HoldfastError } from "../src/errors.js";
import { escapeSegment, NameSet } from "../src/names.js";
import type { Claim } from "../src/types.js";
import { connectTo, Server } from "./support/server.js";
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

interface NameCase {
  text: string;
  repeat?: number;
  tail?: string;
  valid: boolean;
}

describe("HF-1.1, HF-1.2: name validation by the server", () => {
  const { names, namespaces } = readVectors("names.json") as { names: NameCase[]; namespaces: NameCase[] };
  const expand = (c: NameCase): string => c.text.repeat(c.repeat ?? 1) + (c.tail ?? "");
  let server: Server;
  before(async () => void (server = await Server.start()));
  after(() => server.stop());

  /** Returns the granted name, or the error reason if the acquire fails. */
  async function acquire(namespace: string, name: string): Promise<string> {
    const client = connectTo(server, { namespace });
    try {
      const { claims } = await client.lock(name).acquire();
      return claims[0]!.name;
    } catch (e) {
      if (e instanceof HoldfastError) return e.reason;
      throw e;
    } finally {
      await client.close({ release: true });
    }
  }

  test("locks", async () => {
    for (const c of names) {
      const name = expand(c);
      assert.equal(await acquire("", name), c.valid ? name : "INVALID_NAME", JSON.stringify(c));
    }
  });

  test("namespaces", async () => {
    for (const c of namespaces) {
      const result = await acquire(expand(c), "a");
      if (c.valid) assert.equal(result, "a", JSON.stringify(c));
      else assert.match(result, /^INVALID_/, JSON.stringify(c));
    }
  });
});
