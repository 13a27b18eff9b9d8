/** Election observers and admin calls against a fake server that injects failures. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test, type TestContext } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, type ConnectRouter, createRouterTransport } from "@connectrpc/connect";

import { Client } from "../src/client.js";
import { Core } from "../src/core.js";
import { HoldfastError } from "../src/errors.js";
import { AdminService } from "../src/gen/holdfast/v1/admin_pb.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import { LockEventKind, LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { Mode } from "../src/gen/holdfast/v1/types_pb.js";
import { nodePlatform } from "../src/node.js";
import { resolveConfig } from "../src/options.js";

function fakeClient(t: TestContext, routes: (router: ConnectRouter) => void, callTimeoutMs = 10_000): Client {
  const transport = createRouterTransport(routes);
  const connect = () => ({
    transport: () => transport,
    connected: () => Promise.resolve(),
    redial: () => undefined,
    close: () => undefined,
  });
  const client = new Client(new Core(resolveConfig({ endpoints: "one:1", callTimeoutMs }), { ...nodePlatform(), connect }));
  t.after(() => client.close());
  return client;
}

function rejection(reason: ErrorReason): ConnectError {
  return new ConnectError("no", Code.Unavailable, undefined, [
    { desc: ErrorSchema, value: create(ErrorSchema, { reason, message: "no" }) },
  ]);
}

test("an observer recovers from an outage", async (t) => {
  let watches = 0;
  const client = fakeClient(
    t,
    ({ service }) =>
      service(LockService, {
        async *watchLocks(_, { signal }) {
          watches++;
          yield { kind: LockEventKind.PROGRESS };
          await once(signal, "abort");
        },
        getLock() {
          if (watches === 1) throw rejection(ErrorReason.NO_QUORUM);
          return { lock: { holders: [{ mode: Mode.EXCLUSIVE, metadata: "one", grant: { token: 1n } }] } };
        },
      }),
    100,
  );
  const leaders = client.election("boss").observe();
  assert.equal((await leaders.next()).value?.value, "one");
  await leaders.return();
});

test("a lagging observer skips reads for earlier leaders", async (t) => {
  let reads = 0;
  const client = fakeClient(t, ({ service }) =>
    service(LockService, {
      async *watchLocks() {
        await Promise.resolve();
        for (const token of [1n, 2n, 3n, 4n]) yield { kind: LockEventKind.GRANTED, claims: [{ name: "boss" }], token };
        throw new ConnectError("end of script", Code.PermissionDenied);
      },
      getLock() {
        reads++;
        return { lock: { holders: [{ mode: Mode.EXCLUSIVE, grant: { token: 3n } }] } };
      },
    }),
  );
  const leaders = client.election("boss").observe();
  assert.equal((await leaders.next()).value?.token, 3n);
  await assert.rejects(leaders.next(), /end of script/);
  assert.equal(reads, 2); // one each for the first and last events
});

test("an observer stops on abort even if the abort reason is a retryable error", async (t) => {
  const signal = AbortSignal.abort(new HoldfastError("NO_QUORUM", "unrelated call failed"));
  const client = fakeClient(t, () => undefined);
  await assert.rejects(client.election("boss").observe({ signal }).next(), { reason: "CANCELLED", cause: signal.reason });
});

test("revokeGrant succeeds if its retry finds the grant already ended", async (t) => {
  let calls = 0;
  const client = fakeClient(t, ({ service }) =>
    service(AdminService, {
      revokeGrant() {
        throw rejection(++calls === 1 ? ErrorReason.OUTCOME_UNKNOWN : ErrorReason.NOT_HOLDER);
      },
    }),
  );
  await client.admin.revokeGrant("7-1");
  await assert.rejects(client.admin.revokeGrant("7-1"), { reason: "NOT_HOLDER" });
});

test("admin calls use the longer of callTimeoutMs and 30 s", async (t) => {
  const withTimeout = t.mock.method(Core.prototype, "withTimeout");
  for (const callTimeoutMs of [1000, 60_000]) {
    const client = fakeClient(t, ({ service }) => service(AdminService, { revokeGrant: () => ({}) }), callTimeoutMs);
    await client.admin.revokeGrant("7-1");
  }
  assert.deepEqual(
    withTimeout.mock.calls.map((call) => call.arguments[1]),
    [30_000, 60_000],
  );
});
