/** HF-11.42 to HF-11.44: partition groups, against a real server. The tests mostly wait, so they run concurrently. */
import assert from "node:assert/strict";
import { after, before, describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { aborted } from "node:util";

import { NodeClient } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { GroupView } from "../../src/api/group_view.js";
import { resolveConfig } from "../../src/api/options.js";
import { type Client, type Handle, HoldfastError } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import { connectTo, eventually, PATIENT, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let admin: Client;

before(async () => {
  server = await Server.start();
  admin = connectTo(server);
});

after(async () => {
  await admin.close({ release: true });
  await server.stop();
});

interface TestMember {
  readonly client: Client;
  readonly core: Core;
  /** The partitions whose function is running. */
  readonly owned: Map<number, Handle>;
  readonly stop: AbortController;
  readonly done: Promise<void>;
}

/** A group that records every call of its function, and fails the test if two calls for a partition overlap. */
class TestGroup {
  readonly name = uniqueName();
  starts = 0;
  /** Keeps the functions running after their signal. */
  linger = (): Promise<unknown> => sleep(20);
  readonly #active = new Set<number>();
  readonly #overlaps: number[] = [];
  readonly #members: TestMember[] = [];

  constructor(
    t: TestContext,
    readonly partitions: number,
  ) {
    t.after(async () => {
      await Promise.all(this.#members.flatMap(({ client, done }) => [client.close({ timeoutMs: Infinity }), done]));
      assert.deepEqual(this.#overlaps, []);
    });
  }

  join(member = "m"): TestMember {
    const core = new Core(resolveConfig({ endpoints: server.url, ...PATIENT }), nodePlatform());
    const client = new NodeClient(core);
    const owned = new Map<number, Handle>();
    const stop = new AbortController();
    const done = client.group(this.name, this.partitions, { member }).run({ signal: stop.signal }, async (partition, handle) => {
      if (this.#active.has(partition)) this.#overlaps.push(partition);
      this.starts++;
      this.#active.add(partition);
      owned.set(partition, handle);
      await aborted(handle.signal, handle);
      await this.linger();
      owned.delete(partition);
      this.#active.delete(partition);
      handle.signal.throwIfAborted();
    });
    this.#members.push({ client, core, owned, stop, done });
    return this.#members.at(-1)!;
  }

  /** Waits until the members, in the order of their joins, own these numbers of partitions. */
  shares(...expected: number[]): Promise<void> {
    return eventually(() => this.#members.map(({ owned }) => owned.size).join() === expected.join());
  }
}

describe("partition groups", { concurrency: true }, () => {
  test("a join and a departure move only the necessary partitions", async (t) => {
    const group = new TestGroup(t, 7);
    const a = group.join("alpha");
    await group.shares(7);
    const [permit] = (await admin.getLock(`${group.name}/members`)).holders;
    const [owner] = (await admin.getLock(`${group.name}/parts/6`)).holders;
    assert.deepEqual([permit?.metadata, permit?.grant.claims[0]?.permits, owner?.metadata], ["alpha", 7, "alpha"]);
    const oldest = [...a.owned.keys()].slice(0, 4);
    group.join();
    await group.shares(4, 3);
    assert.deepEqual([...a.owned.keys()], oldest);
    a.stop.abort();
    await a.done;
    await group.shares(0, 7);
    assert.equal(group.starts, 7 + 3 + 4);
  });

  test("a member at rest neither reads nor acquires", async (t) => {
    const group = new TestGroup(t, 2);
    const { core } = group.join();
    await group.shares(2);
    const spies = [t.mock.method(core, "call"), t.mock.method(core, "acquire")];
    await sleep(1500);
    assert.deepEqual(spies.map(({ mock }) => mock.callCount()), [0, 0]);
  });

  test("a close releases a partition only after its function has ended, and a surplus member takes over", async (t) => {
    const group = new TestGroup(t, 1);
    const a = group.join();
    await group.shares(1);
    group.join();
    await waitForWaiters(admin, `${group.name}/members`, 1);
    const holders: number[] = [];
    group.linger = async () => {
      await sleep(50);
      for (const name of ["members", "parts/0"]) holders.push((await admin.getLock(`${group.name}/${name}`)).holdersTotal);
    };
    await Promise.all([a.client.close({ timeoutMs: Infinity }), a.done]);
    assert.deepEqual(holders, [1, 1]);
    await group.shares(0, 1);
    await assert.rejects(a.client.group(group.name, 1).run(() => undefined), { reason: "CLOSED" });
  });

  test("a close in a function waits for the other partitions, but not for the permit", async (t) => {
    const name = uniqueName();
    const client = connectTo(server, { logger: { warn: () => undefined } });
    t.after(() => admin.admin.revokeSession(sessionId));
    let [started, closed, sessionId] = [0, false, 0n];
    const done = client.group(name, 2).run(async (partition, handle) => {
      started++;
      sessionId = handle.sessionId;
      if (partition === 1) return aborted(handle.signal, handle);
      await eventually(() => started === 2);
      await client.close({ timeoutMs: Infinity });
      closed = true;
    });
    await eventually(() => closed);
    await done;
    const locks = await Promise.all(["members", "parts/0", "parts/1"].map((lock) => admin.getLock(`${name}/${lock}`)));
    assert.deepEqual(locks.map((lock) => lock.holdersTotal), [1, 1, 0]);
  });

  test("a member recovers from the loss or requested release of a partition, and never runs it twice", async (t) => {
    const group = new TestGroup(t, 2);
    group.linger = () => sleep(200);
    const { owned } = group.join();
    await group.shares(2);
    await admin.admin.revokeGrant(owned.get(0)!.ref);
    await eventually(() => group.starts === 3);
    await admin.admin.requestRelease(owned.get(0)!.ref);
    await eventually(() => group.starts === 4);
    assert.ok(owned.get(0)!.held && !owned.get(1)!.signal.aborted);
  });

  for (const action of ["revokeGrant", "requestRelease", "revokeSession"] as const) {
    test(`a member gives up everything and joins again after ${action} of its permit`, async (t) => {
      const group = new TestGroup(t, 2);
      group.join();
      await group.shares(2);
      const { grant, sessionId } = (await admin.getLock(`${group.name}/members`)).holders[0]!;
      await (action === "revokeSession" ? admin.admin[action](sessionId) : admin.admin[action](`${grant.id}-${sessionId}`));
      await eventually(() => group.starts === 4);
      assert.ok((await admin.getLock(`${group.name}/members`)).holders[0]!.grant.id > grant.id);
    });
  }

  test("a member polls until a freeze ends", async (t) => {
    const group = new TestGroup(t, 2);
    await admin.admin.freeze(`${group.name}/parts`, "maintenance");
    const start = performance.now();
    const acquire = t.mock.method(group.join().core, "acquire");
    await eventually(() => acquire.mock.callCount() >= 2);
    await sleep(500);
    const seconds = Math.floor((performance.now() - start) / 1000);
    assert.ok(acquire.mock.callCount() <= 6 + 2 * seconds, `${acquire.mock.callCount()} acquires in ${seconds} s`);
    assert.equal(group.starts, 0);
    await admin.admin.thaw(`${group.name}/parts`);
    await group.shares(2);
  });

  test("a function that returns keeps its partition, and is a block of its lock", async () => {
    const name = uniqueName();
    const stop = new AbortController();
    const tokens: bigint[] = [];
    const done = admin.group(name, 1).run({ signal: stop.signal }, async (_, handle) => {
      tokens.push(handle.token, await admin.reentrantLock(handle.name).using((inner) => inner.token));
    });
    await eventually(() => tokens.length > 0);
    await sleep(100);
    const { grant, metadata } = (await admin.getLock(`${name}/parts/0`)).holders[0]!;
    stop.abort();
    await done;
    assert.deepEqual(tokens, [grant.token, grant.token]);
    assert.ok(metadata.endsWith(`pid ${process.pid}`), metadata);
  });

  test("a failing function or a lazy result makes the member leave", async () => {
    const name = uniqueName();
    let calls = 0;
    const failing = admin.group(name, 2).run(async (_, handle) => {
      if (++calls === 2) throw new RangeError("own");
      await aborted(handle.signal, handle);
      throw new Error("only logged");
    });
    const lazy = admin.group(uniqueName(), 1).run(() => [1].values());
    await Promise.all([assert.rejects(failing, RangeError), assert.rejects(lazy, { reason: "INVALID_ARGUMENT", field: "fn" })]);
    assert.equal((await admin.getLock(name)).holdersTotal, 0);
  });

  test("an invalid or different number of partitions is refused", async (t) => {
    for (const partitions of [0, 1.5, 4097, "8"]) {
      assert.throws(() => admin.group("g", partitions as number), { reason: "INVALID_ARGUMENT", field: "partitions" });
    }
    const group = new TestGroup(t, 2);
    group.join();
    await group.shares(2);
    await assert.rejects(admin.group(group.name, 3).run(() => undefined), { reason: "PERMITS_MISMATCH" });
    await assert.rejects(admin.group("a//b", 3).run(() => undefined), { reason: "INVALID_NAME" });
  });
});

test("without a logger, the console gets a repeated failure once, and a function's failure but no abort error", async (t) => {
  await using client = connectTo(server);
  const warn = t.mock.method(console, "warn", () => undefined);
  const listings = t.mock.method(GroupView.prototype, "listPartitions");
  for (const call of [0, 1]) listings.mock.mockImplementationOnce(() => Promise.reject(new HoldfastError("UNAVAILABLE", "injected")), call);
  const stop = new AbortController();
  let started = 0;
  await client.group(uniqueName(), 2).run({ signal: stop.signal }, async (partition, handle) => {
    if (++started === 2) stop.abort();
    await aborted(handle.signal, handle);
    if (partition === 0) throw new TypeError("own");
    await sleep(1, undefined, { signal: handle.signal });
  });
  const logged = warn.mock.calls.map((call) => String(call.arguments[0]));
  assert.match(logged.join("\n"), /^.*retrying after .*injected\n.*parts\/0 failed while stopping: TypeError: own$/);
});

test("two members divide 1,100 partitions", async (t) => {
  const group = new TestGroup(t, 1100);
  group.join();
  await group.shares(1100);
  group.join();
  await group.shares(550, 550);
  assert.equal(group.starts, 1650);
});
