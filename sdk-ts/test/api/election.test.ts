/** Elections, against a real server and a fake one that injects failures. */
import assert from "node:assert/strict";
import { after, before, describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { aborted } from "node:util";

import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockEventKind, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { Mode } from "../../src/gen/holdfast/v1/types_pb.js";
import { type Client, createClient, type Handle, HoldfastError, type Leader } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { fakeClient, rejection } from "../support/fake_client.js";
import { eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
  other = createClient({ endpoints: server.url });
});

after(async () => {
  await client.close({ release: true });
  await other.close({ release: true });
  await server.stop();
});

describe("elections", () => {
  test("HF-11.38: resigning withdraws a pending campaign", async () => {
    const n = uniqueName();
    const leading = await other.election(n).campaign();
    const election = client.election(n);
    const withdrawn = assert.rejects(election.campaign(), { reason: "CANCELLED" });
    await waitForWaiters(other, n, 1);
    await election.resign();
    await withdrawn;
    await leading.release();
    await eventually(async () => (await election.leader()) === undefined);
    await (await election.campaign()).release();
  });

  test("an observer sees successive leaders", async () => {
    const n = uniqueName();
    const election = client.election(n);
    assert.equal(await election.leader(), undefined);
    const seen: string[] = [];
    const observed = (async () => {
      for await (const leader of other.election(n).observe()) {
        seen.push(leader.value);
        if (leader.value === "b") return leader;
      }
      return undefined;
    })();
    const a = await election.campaign("a");
    await eventually(() => seen.includes("a"));
    assert.equal((await other.election(n).leader())?.token, a.token);
    const next = other.election(n).campaign("b");
    await waitForWaiters(client, n, 1);
    await election.resign();
    const b = await next;
    assert.equal((await observed)?.token, b.token);
    await b.release();
  });
});

/** Returns a function that reads the next item of an observer. */
function observer(t: TestContext, name: string): () => Promise<Leader | undefined> {
  const leaders = other.election(name).observe();
  t.after(() => leaders.return());
  return async () => (await leaders.next()).value ?? undefined;
}

describe("HF-11.46: values, vacancies and candidates", () => {
  test("an observer sees a vacancy, but not before the first leader or in a handover", async (t) => {
    const n = uniqueName();
    const next = observer(t, n);
    const first = next();
    const a = await client.election(n).campaign("a");
    assert.deepEqual(await first, { vacant: false, value: "a", token: a.token, sessionId: a.sessionId });
    const successor = client.election(n).campaign("b");
    await waitForWaiters(client, n, 1);
    await a.release();
    assert.equal((await next())?.value, "b");
    await client.admin.revokeGrant((await successor).ref);
    assert.deepEqual(await next(), { vacant: true, value: "", token: 0n, sessionId: 0n });
    await using c = await client.election(n).campaign("c");
    assert.equal((await next())?.token, c.token);
  });

  test("a nested grant that outlasts the leader is not a new value", async (t) => {
    const n = uniqueName();
    const next = observer(t, n);
    const leading = await client.election(n).campaign("a");
    assert.equal((await next())?.value, "a");
    const nested = await client.lock(n).acquire({ parent: leading, metadata: "inner" });
    await leading.release();
    const following = next();
    assert.equal((await other.election(n).leader())?.value, "inner");
    await nested.release();
    assert.equal((await following)?.vacant, true);
  });

  test("a leader changes its value and keeps its token", async (t) => {
    const election = client.election(uniqueName());
    const next = observer(t, election.name);
    await assert.rejects(election.proclaim("early"), { reason: "NOT_HOLDER" });
    const { token, sessionId } = await election.campaign("starting");
    assert.equal((await next())?.value, "starting");
    for (const value of ["ready", ""]) {
      await election.proclaim(value);
      assert.deepEqual(await next(), { vacant: false, value, token, sessionId });
    }
    await assert.rejects(election.proclaim("x".repeat(5000)), { reason: "INVALID_ARGUMENT" });
    await election.resign();
    await assert.rejects(election.proclaim("late"), { reason: "NOT_HOLDER" });
    await other.admin.revokeGrant((await election.campaign()).ref);
    await assert.rejects(election.proclaim("deposed"), { reason: "LOST" });
  });

  test("proclaim fails if the server ignores the value", async (t) => {
    const f = new ClientFixture();
    t.after(() => f.client.close({ release: true }));
    const election = f.client.election("boss");
    const handle = await election.campaign("a");
    await assert.rejects(election.proclaim("b"), { reason: "INVALID_ARGUMENT", message: /too old/ });
    assert.ok(handle.held);
  });

  test("candidates are listed in queue order, without the waiters for names below", async () => {
    const n = uniqueName();
    const [election, rivals] = [client.election(n), other.election(n)];
    await election.campaign("a");
    assert.deepEqual(await election.candidates(), []);
    const stop = new AbortController();
    const waits = Promise.allSettled([
      rivals.campaign("b", { signal: stop.signal }),
      other.lock(`${n}/below`).acquire({ metadata: "no candidate", signal: stop.signal }),
      rivals.campaign("c", { priority: 1, signal: stop.signal }),
    ]);
    await waitForWaiters(client, n, 3);
    assert.deepEqual(await election.candidates(), ["c", "b"]);
    stop.abort();
    await waits;
    await election.resign();
  });
});

describe("HF-11.45: lead", () => {
  test("it campaigns again after a loss, and returns the result of a completed term", async () => {
    const election = client.election(uniqueName());
    const tokens: bigint[] = [];
    const result = await election.lead("a", async (handle) => {
      if (tokens.push(handle.token) > 2) {
        await election.proclaim("b");
        return (await election.leader())?.value;
      }
      await Promise.all([aborted(handle.signal, handle), other.admin.revokeGrant(handle.ref)]);
      if (tokens.length === 1) throw new Error("only logged");
      return "ignored";
    });
    assert.equal(result, "b");
    assert.equal(new Set(tokens).size, 3);
    assert.equal(await election.leader(), undefined);
  });

  test("the loss of another lock is the function's own failure", async () => {
    const election = client.election(uniqueName());
    const revoked = async (inner: Handle): Promise<void> => {
      await Promise.all([aborted(inner.signal, inner), other.admin.revokeGrant(inner.ref)]);
    };
    await assert.rejects(election.lead("a", () => client.lock(uniqueName()).using(revoked)), { reason: "LOST" });
    assert.equal(await election.leader(), undefined);
  });

  for (const how of ["signal", "close"]) {
    test(`a ${how} withdraws a candidate, and stops a leader before it resigns`, async () => {
      await using own = createClient({ endpoints: server.url });
      const n = uniqueName();
      const stop = new AbortController();
      const lead = (): Promise<string | undefined> =>
        own.election(n).lead("a", { signal: stop.signal }, async (handle) => {
          await aborted(handle.signal, handle);
          return (await other.election(n).leader())?.value;
        });
      const leading = lead();
      const withdrawn = assert.rejects(lead(), { reason: how === "signal" ? "CANCELLED" : "CLOSED" });
      await eventually(async () => (await other.election(n).candidates()).length === 1);
      await own.lock(uniqueName()).using(() => undefined); // the first campaign has its response
      if (how === "signal") stop.abort();
      else await own.close();
      assert.equal(await leading, "a");
      await withdrawn;
      assert.equal(await other.election(n).leader(), undefined);
    });
  }

  test("it returns the error of an invalid or expired campaign", async () => {
    const n = uniqueName();
    await assert.rejects(client.election("a//b").lead("a", () => assert.fail("elected")), { reason: "INVALID_NAME" });
    await other.election(n).campaign();
    await assert.rejects(client.election(n).lead("a", { waitMs: 10 }, () => assert.fail("elected")), { reason: "WAIT_LIMIT_REACHED" });
  });

  test("it retries a campaign that fails transiently", async (t) => {
    const f = new ClientFixture();
    t.after(() => f.client.close({ release: true }));
    f.overrides.set("acquire boss", ["error", { reason: ErrorReason.QUEUE_FULL }]);
    const leading = f.client.election("boss").lead("a", () => "led");
    await eventually(() => f.warnings.length >= 2);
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
      ({ signal }) => sleep(1, undefined, { signal }),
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
  await assert.rejects(client.election("boss").observe({ signal }).next(), {
    reason: "CANCELLED",
    cause: signal.reason,
  });
});
