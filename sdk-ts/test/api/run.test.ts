/** `client.run` and deadlock handling against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { type Client, type Handle, HoldfastError } from "../../src/index.js";
import { connectTo, eventually, HANG_MS, Server, uniqueName, waitForWaiters } from "../support/server.js";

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

describe("run", () => {
  test("releases the locks of its owner when the function returns or throws", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    await client.run(async (owner) => {
      const first = await owner.lock(n).acquire();
      const second = await owner.lock(n).acquire();
      assert.equal(first.token, second.token);
      await owner.lock(m).acquire();
    });
    for (const lock of [n, m]) assert.equal((await client.getLock(lock)).holdersTotal, 0);
    const boom = new Error("boom");
    await assert.rejects(
      client.run(async (owner) => {
        await owner.lock(n).acquire();
        throw boom;
      }),
      (e) => e === boom,
    );
    assert.equal((await client.getLock(n)).holdersTotal, 0);
  });

  test("HF-11.7: releases the locks of a deadlock victim and retries it", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    let attempts = 0;
    const lockInOrder = (a: string, b: string) => async (): Promise<void> => {
      attempts++;
      await using first = await client.lock(a).acquire();
      if (attempts <= 2) await eventually(() => attempts === 2);
      await client.lock(b).using(() => first.check());
    };
    await Promise.all([client.run(lockInOrder(n, m)), client.run(lockInOrder(m, n))]);
    assert.ok(attempts >= 3);
    const [deadlock] = await client.admin.deadlocks(1);
    assert.ok(deadlock?.victim !== undefined && deadlock.cycle.length === 2);
  });

  test("HF-11.7: leaves a plain handle held and usable", async () => {
    const n = uniqueName();
    await using kept = await client.run(() => client.lock(n).acquire());
    for (const options of [{ parent: kept }, { owner: kept.owner }]) {
      assert.equal(await client.lock(n).using(options, (h) => h.token), kept.token);
    }
  });

  test("HF-11.5: detects a deadlock of concurrent acquires, and names the handle that prevents a retry", async () => {
    const [a, b] = [uniqueName(), uniqueName()];
    const rival = await other.lock(b).acquire();
    let first: Promise<Handle> | undefined;
    const run = client.run(() => {
      first = client.lock(a).acquire({ waitMs: HANG_MS });
      return Promise.all([first, client.lock(b).acquire({ waitMs: HANG_MS, priority: -1 })]);
    });
    const failed = assert.rejects(run, { reason: "DEADLOCK_VICTIM", message: new RegExp(`still holds ${a}`) });
    await waitForWaiters(client, b, 1);
    const rivalDone = rival.owner.lock(a).using(() => rival.release());
    await Promise.race([failed, rivalDone]);
    await (await first!).release();
    await rivalDone;
  });

  test("HF-11.5: concurrent acquires do not enter each other's locks", async () => {
    const [a, b] = [uniqueName(), uniqueName()];
    await client.run(async () => {
      const [x, y, ...rest] = await Promise.all([a, b, a, `${b}/1`].map((name) => client.lock(name).tryAcquire()));
      assert.deepEqual(rest, [undefined, undefined]);
      assert.equal(await x!.owner.lock(b).tryAcquire(), undefined);
      assert.equal(await x!.owner.lock(a).using({ waitMs: 0 }, (h) => h.token), x!.token);
      await Promise.all([x!.release(), y!.release()]);
    });
  });

  test("a deadlock victim outside run receives the cycle", async () => {
    const n = uniqueName();
    const [a, b] = [await client.lock(n).shared().acquire(), await other.lock(n).shared().acquire()];
    const first = a.upgrade().then(
      () => "upgraded",
      (e: unknown) => e,
    );
    await waitForWaiters(client, n, 1);
    const second = await b.upgrade().then(
      () => undefined,
      (e: unknown) => e,
    );
    assert.ok(HoldfastError.is(second, "DEADLOCK_VICTIM"));
    assert.equal(second.cycle.length, 2);
    assert.match(second.message, /waits for/);
    b.check(); // the victim keeps its shared lock
    await b.release();
    assert.equal(await first, "upgraded");
    await a.release();
  });

  test("release-owner ends the victim's other grants", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    const victim = client.owner();
    const h = await victim.lock(n).acquire();
    const rival = other.owner();
    const held = await rival.lock(m).acquire();
    const wait = rival.lock(n).acquire();
    await waitForWaiters(client, n, 1);
    await assert.rejects(victim.lock(m).acquire({ onDeadlock: "release-owner" }), (e) =>
      HoldfastError.is(e, "DEADLOCK_VICTIM"),
    );
    await (await wait).release();
    await held.release();
    await eventually(() => h.lost !== undefined);
    assert.equal(h.lostReason, "victim");
  });

  test("HF-11.2: losing an enclosing lock aborts inner signals and fails inner acquires", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    const outer = await client.lock(n).acquire();
    await outer.within(async () => {
      const inner = await client.lock(m).acquire();
      const ended = new Promise((resolve) => inner.signal.addEventListener("abort", resolve));
      await other.admin.revokeGrant(outer.ref);
      await ended;
      assert.equal(inner.signal.reason, outer.lost);
      inner.check(); // the inner lock is still held
      await assert.rejects(client.lock(uniqueName()).acquire(), (e) => e === outer.lost);
      await inner.release();
    });
    await assert.rejects(
      client.lock(n).using(async (h) => {
        await other.admin.revokeGrant(h.ref);
        await eventually(() => h.lost !== undefined);
      }),
      (e) => HoldfastError.is(e, "LOST"),
    );
  });
});
