/** Token options (HF-11.14). The conformance suite covers rotation against secured nodes. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { inspect } from "node:util";

import { createClient, HoldfastError } from "../../src/index.js";
import { Credentials } from "../../src/transport/credentials.js";
import { loadToken } from "../../src/transport/node_credentials.js";
import { tokenSource } from "../../src/transport/token_source.js";
import * as web from "../../src/web.js";
import { PACKAGE } from "../support/server.js";
import { settle, sleep, time } from "../support/virtual_time.js";

const vectors = JSON.parse(readFileSync(`${PACKAGE}/../conformance/vectors/credentials.json`, "utf8")) as Record<
  "valid_tokens" | "malformed_tokens" | "secrets_as_paths" | "confidential_endpoints" | "exposed_endpoints",
  string[]
>;
const hidesToken = (value: unknown): boolean => !inspect(value, { depth: null }).includes("s3cret");
const invalid = (e: unknown): boolean => HoldfastError.is(e, "INVALID_ARGUMENT") && hidesToken(e);

test("tokens and endpoints are validated, and tokens are hidden", () => {
  for (const newClient of [createClient, web.createClient]) {
    const endpoints = vectors.confidential_endpoints;
    for (const authToken of vectors.valid_tokens) assert.ok(hidesToken(newClient({ endpoints, authToken })));
    for (const authToken of vectors.malformed_tokens) assert.throws(() => newClient({ endpoints, authToken }), invalid);
    for (const exposed of vectors.exposed_endpoints) {
      assert.throws(() => newClient({ endpoints: exposed, authToken: "s3cret" }), invalid);
      newClient({ endpoints: exposed, authToken: "s3cret", insecureAuth: true });
    }
  }
});

test("a secret that is passed as a path is hidden", () => {
  const endpoints = "https://localhost:1";
  for (const secret of vectors.secrets_as_paths) {
    assert.throws(() => createClient({ endpoints, authTokenFile: secret }), invalid);
    assert.throws(() => createClient({ endpoints, tls: { certFile: secret } }), invalid);
  }
});

test("a file may have a byte order mark", (t) => {
  const dir = mkdtempSync(`${tmpdir()}/holdfast-`);
  t.after(() => rmSync(dir, { recursive: true }));
  const text = "\ufeffs3cret\r\n";
  for (const bytes of [Buffer.from(text), Buffer.from(text, "utf16le"), Buffer.from(text, "utf16le").swap16()]) {
    writeFileSync(`${dir}/token`, bytes);
    assert.equal(loadToken(undefined, `${dir}/token`)?.cached(), "s3cret");
  }
});

test("the environment provides defaults", (t) => {
  const { env } = process;
  t.after(() => (process.env = env));
  process.env = { HOLDFAST_AUTH_TOKEN: "s3cret", HOLDFAST_CACERT: "missing.pem" };
  assert.equal(loadToken()?.cached(), "s3cret");
  assert.equal(loadToken(""), undefined);
  createClient({ endpoints: "localhost:1" });
  assert.throws(() => createClient({ endpoints: "https://localhost:1" }), /missing.pem/);
  process.env["HOLDFAST_AUTH_TOKEN_FILE"] = "token";
  assert.throws(() => loadToken(), /cannot be combined/);
});

test("a callback is shared, cached and refreshed in the background", async () => {
  let calls = 0;
  const source = tokenSource("authToken", () => ({ token: `t${++calls}`, expiresAt: new Date(time.wallNow() + 100_000) }))!;
  const credentials = new Credentials(source);
  const [first, second] = [credentials.ready(), credentials.ready()];
  await first;
  await second;
  for (const [ms, next] of [[49_999, "t1"], [1, "t2"]] as const) {
    await sleep(ms);
    assert.deepEqual([credentials.ready(), source.cached()], [undefined, "t1"]);
    await settle();
    assert.equal(source.cached(), next);
  }
});
