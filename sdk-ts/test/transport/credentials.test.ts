/** Token options (HF-11.14). The conformance suite covers rotation against secured nodes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { inspect } from "node:util";

import { create, toBinary } from "@bufbuild/protobuf";

import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { createClient, HoldfastError } from "../../src/index.js";
import { Credentials } from "../../src/transport/credentials.js";
import { loadToken } from "../../src/transport/node_credentials.js";
import { tokenSource } from "../../src/transport/token_source.js";
import * as web from "../../src/web.js";
import { PACKAGE } from "../support/server.js";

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

test("the token follows neither a redirect nor a plaintext leader hint", async (t) => {
  const requests: string[] = [];
  const server = createServer(({ url, headers, socket }, response) => {
    const count = requests.push(`${headers.host}${url} ${headers.authorization}`);
    const hint = create(ErrorSchema, { reason: ErrorReason.NOT_LEADER, leader: `http://0.0.0.0:${socket.localPort}` });
    const details = [{ type: ErrorSchema.typeName, value: Buffer.from(toBinary(ErrorSchema, hint)).toString("base64") }];
    if (count === 1) response.writeHead(307, { location: "/elsewhere" }).end("{}");
    else if (count === 2) response.writeHead(503).end(JSON.stringify({ code: "unavailable", details }));
    else response.writeHead(200, { "content-type": "application/proto" }).end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = web.createClient({ endpoints: host, authToken: "s3cret" });
  t.after(() => client.close({ release: true }));
  await client.getLock("a");
  assert.deepEqual(requests, Array(3).fill(`${host}/holdfast.v1.LockService/GetLock Bearer s3cret`));
});

test("a callback is shared, cached and refreshed in the background", async (t) => {
  let [now, calls] = [0, 0];
  t.mock.method(Date, "now", () => now);
  const keepAlive = setInterval(() => undefined, 1000);
  t.after(() => clearInterval(keepAlive));
  const source = tokenSource("authToken", () => ({ token: `t${++calls}`, expiresAt: new Date(now + 100_000) }))!;
  const credentials = new Credentials(source);
  const [first, second] = [credentials.ready(), credentials.ready()];
  await first;
  await second;
  now = 51_000;
  assert.equal(credentials.ready(), undefined);
  assert.equal(source.cached(), "t1");
  await new Promise((resolve) => setTimeout(resolve, 300)); // timers fire in order, so the refresh is done
  assert.equal(source.cached(), "t2");
});
