/** Redirects between clusters. The conformance suite covers sessions and watches. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { createClient } from "../../src/index.js";
import { Credentials } from "../../src/transport/credentials.js";
import { RedirectPolicy } from "../../src/transport/trust.js";
import { readVectors } from "../support/vectors.js";

interface Case extends Partial<Record<"token" | "certificate" | "ca" | "insecure", boolean>> {
  name: string;
  endpoint: string;
  trusted?: string[];
  allowed: string[];
  refused: string[];
}

test("redirect vectors (HF-11.32)", () => {
  const vectors = readVectors("redirects.json") as { malformed_hosts: string[]; cases: Case[] };
  for (const host of vectors.malformed_hosts) {
    assert.throws(() => createClient({ endpoints: "n1:1", trustedHosts: [host] }), { field: "trustedHosts" }, host);
  }
  for (const c of vectors.cases) {
    const token = c.token ? { cached: () => "token" } : undefined;
    const credentials = new Credentials(token, c.insecure, () => ({ ca: c.ca, cert: c.certificate }));
    const policy = new RedirectPolicy([c.endpoint], c.trusted ?? [], credentials);
    const allowed = [...c.allowed, ...c.refused].filter((url) => !policy.refusal(url, c.endpoint.startsWith("https:")));
    assert.deepEqual(allowed, c.allowed, c.name);
  }
});
