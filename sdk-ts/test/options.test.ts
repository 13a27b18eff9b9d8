/** Unknown and ill-typed options, as plain JavaScript can pass them. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Guard, Sql } from "../src/fence.js";
import { type Client, createClient, type Handle } from "../src/index.js";
import { openTelemetry } from "../src/otel.js";
import * as web from "../src/web.js";
import { name, Server } from "./server.js";

let server: Server;
let client: Client;
let handle: Handle;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
  handle = await client.lock(name()).acquire();
});

after(async () => {
  await client.close();
  await server.stop();
});

const endpoints = "https://127.0.0.1:1";
const nothing = (): void => undefined;

/** Every public call that takes options. */
const CALLS = {
  createClient: (o) => createClient({ endpoints, ...(o as object) }),
  webClient: (o) => web.createClient({ endpoints, ...(o as object) }),
  lock: (o) => client.lock(name(), o),
  lockAll: (o) => client.lockAll([name()], o),
  claim: (o) => client.lockAll([o]),
  ownerLock: (o) => client.owner().lock(name(), o),
  acquire: (o) => client.lock(name()).acquire(o),
  tryAcquire: (o) => client.lock(name()).tryAcquire(o),
  using: (o) => client.lock(name()).using(o, nothing),
  acquireDetached: (o) => client.acquireDetached(name(), o),
  renew: (o) => handle.renew(o),
  upgrade: (o) => handle.upgrade(o),
  convert: (o) => handle.convert(handle.name, "exclusive", o),
  election: (o) => client.election(name(), o),
  campaign: (o) => client.election(name()).campaign("", o),
  leader: (o) => client.election(name()).leader(o),
  observe: (o) => client.election(handle.name).observe(o).next(),
  getLock: (o) => client.getLock(name(), o),
  listLocks: (o) => client.listLocks("", o).next(),
  listSessions: (o) => client.listSessions(o).next(),
  watch: (o) => client.watch("", o).next(),
  explainLock: (o) => client.explainLock(name(), o),
  explainRequest: (o) => client.explainRequest(handle.sessionId, 1n, o),
  deadlocks: (o) => client.admin.deadlocks(1, o),
  sql: (o) => new Sql(o),
  openTelemetry: (o) => openTelemetry(o),
  server: (o) => Server.start(1, o).then((started) => started.stop()),
} satisfies Record<string, (options: never) => unknown>;

async function rejects(call: () => unknown, field: string, message = /./): Promise<void> {
  await assert.rejects(Promise.resolve().then(call), { reason: "INVALID_ARGUMENT", field, message });
}

for (const [label, call] of Object.entries(CALLS)) {
  test(`${label} rejects an unknown option`, () => rejects(() => call({ bogus: 1 } as never), "bogus", /valid options are \w/));
}

const MISTAKES: [keyof typeof CALLS, unknown, string, RegExp][] = [
  ["acquire", { wait: 100 }, "wait", /did you mean waitMs\?/],
  ["acquire", { timeoutMs: 100 }, "timeoutMs", /did you mean waitMs\?/],
  ["acquire", { max_hold: undefined }, "max_hold", /did you mean maxHoldMs\?/],
  ["acquire", { ttl: 100 }, "ttl", /did you mean leaseMs\?/],
  ["acquireDetached", { ttl: 100 }, "ttl", /did you mean ttlMs\?/],
  ["acquire", 100, "options", /expected an object, got 100/],
  ["acquire", new AbortController().signal, "options", /AbortSignal/],
  ["acquire", { reentrant: "false" }, "reentrant", /a boolean/],
  ["acquire", { onDeadlock: "release" }, "onDeadlock", /"release-owner"/],
  ["acquire", { metadata: {} }, "metadata", /a string/],
  ["acquire", { owner: "me" }, "owner", /an Owner/],
  ["acquire", { parent: Promise.resolve() }, "parent", /a Handle.*Promise/],
  ["lock", { waitMs: "5s" }, "waitMs", /milliseconds, got "5s"/],
  ["tryAcquire", { waitMs: 100 }, "waitMs", /unknown/],
  ["getLock", { signal: new AbortController() }, "signal", /an AbortSignal/],
  ["createClient", { endpoint: "a:1" }, "endpoint", /did you mean endpoints\?/],
  ["createClient", { endpoints: [7480] }, "endpoints", /URL/],
  ["createClient", { logger: nothing }, "logger", /warn/],
  ["createClient", { tls: true }, "tls", /an object/],
  ["createClient", { tls: { serverName: "a" } }, "tls.serverName", /did you mean servername\?/],
  ["webClient", { tls: {} }, "tls", /unknown/],
  ["sql", { placeholder: "$1" }, "placeholder", /"\$"/],
];

for (const [call, options, field, message] of MISTAKES) {
  test(`${call} explains a mistake in ${field}`, () => rejects(() => CALLS[call](options as never), field, message));
}

test("misplaced and ill-typed arguments are rejected", async () => {
  await rejects(() => client.lock(name()).using(nothing as never, { waitMs: 1 } as never), "options");
  await rejects(() => client.lock(name()).using({} as never), "fn");
  await rejects(() => client.election(name()).campaign({ waitMs: 1 } as never), "value");
  await rejects(() => client.listLocks({ stale: true } as never).next(), "prefix");
  await rejects(() => client.lock(undefined as never), "name");
  await rejects(() => new Guard().check("r", 1n, "WRITE" as never), "access");
  await rejects(() => new Sql().checkSync(() => 1, "r", 1n, "WRITE" as never), "access");
  assert.throws(() => client.lockAll([{ name: "a", mode: "read" as never }]), { reason: "INVALID_MODE" });
});

test("a parent must belong to the client, and excludes an owner", async () => {
  await rejects(() => client.owner().lock(name()).acquire({ parent: handle }), "parent");
  await rejects(() => createClient({ endpoints }).lock(name()).acquire({ parent: handle }), "parent");
});

test("HF-11.11: TLS options with a plaintext endpoint are rejected", async () => {
  for (const plaintext of [server.url, new URL(server.url).host]) {
    await rejects(() => createClient({ endpoints: [endpoints, plaintext], tls: {} }), "endpoints", /https:/);
    await rejects(() => createClient({ endpoints, tls: {} }).admin.status(plaintext), "endpoints", /https:/);
  }
});
