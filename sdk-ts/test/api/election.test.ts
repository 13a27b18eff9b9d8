/** Elections, against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test, type TestContext } from "node:test";
import { aborted } from "node:util";

import type { Client, Handle, Leader } from "../../src/index.js";
import { connectTo, eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
  other = connectTo(server);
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
      await using own = connectTo(server);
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
      else await own.close({ timeoutMs: Infinity });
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
});
