/* eslint-disable @typescript-eslint/no-unsafe-never -- these tests pass options that the types forbid */
/** Unknown and ill-typed options, as plain JavaScript can pass them. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Guard, Sql } from "../../src/fence.js";
import { type Client, createClient, type Handle, type Lock } from "../../src/index.js";
import { openTelemetry } from "../../src/otel.js";
import * as web from "../../src/web.js";
import { connectTo, Server, uniqueName } from "../support/server.js";

let server: Server;
let client: Client;
let handle: Handle;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
  handle = await client.lock(uniqueName()).acquire();
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

const endpoints = "https://127.0.0.1:1";
const noop = (): void => undefined;

/** Every public call that takes options. */
const CALLS = {
  createClient: (options) => createClient({ endpoints, ...(options as object) }),
  webClient: (options) => web.createClient({ endpoints, ...(options as object) }),
  lock: (options) => client.lock(uniqueName(), options),
  reentrantLock: (options) => client.reentrantLock(uniqueName(), options),
  close: (options) => client.close(options),
  lockAll: (options) => client.lockAll([uniqueName()], options),
  claim: (options) => client.lockAll([options]),
  ownerLock: (options) => client.owner().lock(uniqueName(), options),
  acquire: (options) => client.lock(uniqueName()).acquire(options),
  tryAcquire: (options) => client.lock(uniqueName()).tryAcquire(options),
  using: (options) => client.lock(uniqueName()).using(options, noop),
  acquireDetached: (options) => client.acquireDetached(uniqueName(), options),
  renew: (options) => handle.renew(options),
  upgrade: (options) => handle.upgrade(options),
  convert: (options) => handle.convert(handle.name, "exclusive", options),
  election: (options) => client.election(uniqueName(), options),
  campaign: (options) => client.election(uniqueName()).campaign("", options),
  lead: (options) => client.election(uniqueName()).lead("", options, noop),
  proclaim: (options) => client.election(uniqueName()).proclaim("", options),
  candidates: (options) => client.election(uniqueName()).candidates(options),
  semaphore: (options) => client.semaphore(uniqueName(), options),
  pool: (options) => client.pool(uniqueName(), [1], options),
  poolUsing: (options) => client.pool(uniqueName(), [1]).using(options, noop),
  group: (options) => client.group(uniqueName(), 1, options),
  groupRun: (options) => client.group(uniqueName(), 1).run(options, noop),
  under: (options) => client.under(handle.ref, options, noop),
  leader: (options) => client.election(uniqueName()).leader(options),
  observe: (options) => client.election(handle.name).observe(options).next(),
  getLock: (options) => client.getLock(uniqueName(), options),
  listLocks: (options) => client.listLocks("", options).next(),
  listSessions: (options) => client.listSessions(options).next(),
  watch: (options) => client.watch("", options).next(),
  explainLock: (options) => client.explainLock(uniqueName(), options),
  explainRequest: (options) => client.explainRequest(handle.sessionId, 1n, options),
  deadlocks: (options) => client.admin.deadlocks(1, options),
  sql: (options) => new Sql(options),
  openTelemetry: (options) => openTelemetry(options),
  server: (options) => Server.start(1, options).then((started) => started.stop()),
} satisfies Record<string, (options: never) => unknown>;

async function rejects(call: () => unknown, field: string, message = /./): Promise<void> {
  await assert.rejects(Promise.resolve().then(call), { reason: "INVALID_ARGUMENT", field, message });
}

for (const [label, call] of Object.entries(CALLS)) {
  test(`${label} rejects an unknown option`, () =>
    rejects(() => call({ bogus: 1 } as never), "bogus", /valid options are \w/));
}

const MISTAKES: [keyof typeof CALLS, unknown, string, RegExp][] = [
  ["acquire", { wait: 100 }, "wait", /did you mean waitMs\?/],
  ["acquire", { timeoutMs: 100 }, "timeoutMs", /did you mean waitMs\?/],
  ["acquire", { max_hold: undefined }, "max_hold", /did you mean maxHoldMs\?/],
  ["acquire", { ttl: 100 }, "ttl", /did you mean leaseMs\?/],
  ["acquireDetached", { ttl: 100 }, "ttl", /did you mean ttlMs\?/],
  ["acquire", 100, "options", /expected an object, got 100/],
  ["acquire", new AbortController().signal, "options", /AbortSignal/],
  ["acquire", { background: "true" }, "background", /a boolean/],
  ["acquire", { onDeadlock: "release" }, "onDeadlock", /"release-owner"/],
  ["acquire", { metadata: {} }, "metadata", /a string/],
  ["acquire", { owner: "me" }, "owner", /an Owner/],
  ["acquire", { parent: Promise.resolve() }, "parent", /a Handle.*Promise/],
  ["lock", { waitMs: "5s" }, "waitMs", /milliseconds, got "5s"/],
  ["semaphore", { preferSlots: [1] }, "preferSlots", /requires numbered/],
  ["semaphore", { numbered: true, preferSlots: [-1] }, "preferSlots", /integers from 0/],
  ["close", { timeoutMs: NaN }, "timeoutMs", /out of range/],
  ["tryAcquire", { waitMs: 100 }, "waitMs", /unknown/],
  ["getLock", { signal: new AbortController() }, "signal", /an AbortSignal/],
  ["createClient", { endpoint: "a:1" }, "endpoint", /did you mean endpoints\?/],
  ["createClient", { endpoints: [7480] }, "endpoints", /URL/],
  ["createClient", { logger: noop }, "logger", /warn/],
  ["createClient", { tls: true }, "tls", /an object/],
  ["createClient", { tls: { serverName: "a" } }, "tls.serverName", /did you mean servername\?/],
  ["webClient", { tls: {} }, "tls", /unknown/],
  ["sql", { placeholder: "$1" }, "placeholder", /"\$"/],
];

for (const [call, options, field, message] of MISTAKES) {
  test(`${call} explains a mistake in ${field}`, () => rejects(() => CALLS[call](options as never), field, message));
}

test("misplaced and ill-typed arguments are rejected", async () => {
  await rejects(() => client.lock(uniqueName()).using(noop as never, { waitMs: 1 } as never), "options");
  await rejects(() => client.lock(uniqueName()).using({} as never), "fn");
  await rejects(() => client.election(uniqueName()).campaign({ waitMs: 1 } as never), "value");
  await rejects(() => client.listLocks({ stale: true } as never).next(), "prefix");
  await rejects(() => client.lock(undefined as never), "name");
  await rejects(() => new Guard().check("r", 1n, "WRITE" as never), "access");
  await rejects(() => new Sql().checkSync(() => 1, "r", 1n, "WRITE" as never), "access");
  assert.throws(() => client.lockAll([{ name: "a", mode: "read" as never }]), { reason: "INVALID_MODE" });
});

test("a parent must belong to the client, and excludes an owner", async () => {
  await rejects(() => client.owner().lock(uniqueName()).acquire({ parent: handle }), "parent");
  await rejects(() => createClient({ endpoints }).lock(uniqueName()).acquire({ parent: handle }), "parent");
});

test("a background acquire has no parent or owner", async () => {
  await rejects(() => client.lock(uniqueName()).acquire({ background: true, parent: handle }), "background");
  await rejects(() => client.owner().lock(uniqueName()).acquire({ background: true }), "background");
});

test("the types omit what an operation or platform does not support", async () => {
  // @ts-expect-error -- browsers have no async context
  assert.equal(web.createClient({ endpoints }).reentrantLock, undefined);
  // @ts-expect-error -- a renewal does not wait
  await rejects(() => handle.renew({ waitMs: 1 }), "waitMs");
  // @ts-expect-error -- a detached grant has no enclosing block
  await rejects(() => client.acquireDetached(uniqueName(), { background: true }), "background");
  // @ts-expect-error -- permits have no mode
  const permits: Lock = client.semaphore(uniqueName(), { permits: 2 });
  await assert.rejects(permits.shared().acquire(), { reason: /^INVALID_/ });
});

test("HF-11.11: TLS options with a plaintext endpoint are rejected", async () => {
  for (const plaintext of [server.url, new URL(server.url).host]) {
    await rejects(() => createClient({ endpoints: [endpoints, plaintext], tls: {} }), "endpoints", /https:/);
    await rejects(() => createClient({ endpoints, tls: {} }).admin.status(plaintext), "endpoints", /https:/);
  }
});
