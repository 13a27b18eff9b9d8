/** Elections, against a fake server that injects failures. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { aborted } from "node:util";

import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockEventKind, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { Mode } from "../../src/gen/holdfast/v1/types_pb.js";
import { type Handle, HoldfastError } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { fakeClient, rejection } from "../support/fake_client.js";
import { until } from "../support/virtual_time.js";

test("proclaim fails if the server ignores the value", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  const election = f.client.election("boss");
  const handle = await election.campaign("a");
  await assert.rejects(election.proclaim("b"), { reason: "INVALID_ARGUMENT", message: /too old/ });
  assert.ok(handle.held);
});

test("HF-11.45: lead retries a campaign that fails transiently", async (t) => {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  f.overrides.set("acquire boss", ["error", { reason: ErrorReason.QUEUE_FULL }]);
  const leading = f.client.election("boss").lead("a", () => "led");
  await until(() => f.warnings.length >= 2);
  f.overrides.clear();
  assert.equal(await leading, "led");
  assert.match(f.warnings[0]!, /failed to acquire boss; retrying/);
});

test("without a logger, the console gets one failed campaign a minute", async (t) => {
  const f = new ClientFixture({ logger: undefined });
  const warn = t.mock.method(console, "warn", () => undefined);
  const times = [0, 59_999, 60_000];
  const counts: number[] = [];
  t.mock.method(f.core, "acquire", () => {
    counts.push(warn.mock.callCount());
    const now = times.shift();
    f.now = now ?? f.now;
    return Promise.reject(new HoldfastError(now === undefined ? "CLOSED" : "UNAVAILABLE", "injected"));
  });
  await assert.rejects(f.client.election("boss").lead("a", () => undefined), { reason: "CLOSED" });
  assert.deepEqual(counts, [0, 1, 1, 2]);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /failed to acquire boss; retrying/);
});

test("without a logger, the console gets a failure after a loss, but no abort error", async (t) => {
  const f = new ClientFixture({ logger: undefined });
  t.after(() => f.client.close({ release: true }));
  const warn = t.mock.method(console, "warn", () => undefined);
  const endings: ((handle: Handle) => unknown)[] = [
    (handle) => handle.check(),
    ({ signal }) => once(new EventTarget(), "never", { signal }),
    () => Promise.reject(new TypeError("own")),
  ];
  await f.client.election("boss").lead("a", async (handle) => {
    const end = endings.shift();
    if (end === undefined) return;
    await Promise.all([aborted(handle.signal, handle), f.emitLoss(handle)]);
    await end(handle);
  });
  const logged = warn.mock.calls.map((call) => String(call.arguments[0]));
  assert.deepEqual(logged, ["holdfast: the function of boss failed while stopping: TypeError: own"]);
});

test("an observer recovers from an outage", async (t) => {
  let watches = 0;
  const client = fakeClient(
    t,
    ({ service }) =>
      service(LockService, {
        async *watchLocks(_, { signal }) {
          watches++;
          yield { kind: LockEventKind.PROGRESS };
          await aborted(signal, signal);
        },
        getLock() {
          if (watches === 1) throw rejection(ErrorReason.NO_QUORUM);
          return { lock: { holders: [{ mode: Mode.EXCLUSIVE, metadata: "one", grant: { token: 1n } }] } };
        },
      }),
    { callTimeoutMs: 100 },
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
  await assert.rejects(client.election("boss").observe({ signal }).next(), {
    reason: "CANCELLED",
    cause: signal.reason,
  });
});
