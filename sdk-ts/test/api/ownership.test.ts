/** HF-11.5: which code may enter a lock, against a real server. */
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";
import { after, before, describe, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";

import type { Client, Handle, HoldfastError, Lock, Owner } from "../../src/index.js";
import { connectTo, eventually, HANG_MS, Server, uniqueName } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

type Work = () => Promise<unknown>;

/** The wait limit turns a hang into a failure. */
const lock = (n: string): Lock => client.lock(n, { waitMs: HANG_MS });
const reentrant = (n: string): Lock => client.reentrantLock(n, { waitMs: HANG_MS });
/** Runs a function outside any block, like an unrelated task. */
const outside = AsyncResource.bind(<T>(fn: () => T): T => fn());
const queued = (n: string): Promise<void> => eventually(async () => (await client.getLock(n)).waitersTotal > 0);

async function plain(n: string, work: Work, create = lock): Promise<void> {
  const handle = await create(n).acquire();
  try {
    await work();
  } finally {
    await handle.release();
  }
}

describe("ten concurrent increments give 10", () => {
  const scopes: Record<string, (job: string, work: Work) => Promise<unknown>> = {
    using: (job, work) => lock(job).using(work),
    within: async (job, work) => await (await lock(job).acquire()).within(work),
    "using with an explicit owner": (job, work) => client.owner().lock(job).using(work),
    run: (_, work) => client.run(work),
    "using in run": (job, work) => client.run(() => lock(job).using(work)),
    "run in using": (job, work) => lock(job).using(() => client.run(work)),
  };
  const tasks: Record<string, (job: string, work: Work) => Promise<unknown>> = {
    "using an unrelated name": (job, work) => lock(`${job}-n`).using(work),
    "using a name below the parent": (job, work) => reentrant(`${job}/n`).using(work),
    "using the parent's name": (job, work) => reentrant(job).using(work),
    "acquiring the parent's name": (job, work) => plain(job, work, reentrant),
    "acquiring an unrelated name": (job, work) => plain(`${job}-n`, work),
    "acquiring a name below the parent": (job, work) => plain(`${job}/n`, work, reentrant),
    "each in its own run": (job, work) => client.run((owner) => lock(`${job}-n`).acquire({ owner }).then(work)),
  };
  for (const [outer, scope] of Object.entries(scopes)) {
    for (const [inner, task] of Object.entries(tasks)) {
      test(`under ${outer}, ${inner}`, async () => {
        const job = uniqueName();
        let n = 0;
        const increment = async (): Promise<void> => {
          const seen = n;
          await client.getLock(job); // gives the other tasks time to enter
          n = seen + 1;
        };
        await scope(job, () => Promise.all(Array.from({ length: 10 }, () => task(job, increment))));
        assert.equal(n, 10);
      });
    }
  }
});

describe("the async context never grants entry", () => {
  const refused = { reason: "SELF_DEADLOCK", message: /enclosing lock on test\/.*reentrantLock.*background: true/ };

  test("to a nested acquire", async () => {
    const n = uniqueName();
    await lock(`${n}/1`).using(async () => {
      for (const name of [n, `${n}/1`, `${n}/1/a`]) {
        await assert.rejects(lock(name).acquire(), refused);
        await assert.rejects(client.lockAll([reentrant(name), uniqueName()]).using(() => undefined), refused);
        await assert.rejects(client.owner().lock(name).acquire({ waitMs: HANG_MS }), refused);
        assert.equal(await lock(name).tryAcquire(), undefined);
      }
    });
  });

  test("to an event listener, which can wait in the background instead", async () => {
    const n = uniqueName();
    const order: string[] = [];
    const listeners: Promise<unknown>[] = [];
    const bus = new EventEmitter().on("saved", () => {
      listeners.push(assert.rejects(lock(n).using(() => order.push("entered")), refused));
      listeners.push(lock(n).using({ background: true }, () => order.push("background")));
    });
    await lock(n).using(async () => {
      bus.emit("saved");
      await Promise.all([listeners[0], queued(n)]);
      order.push("block");
    });
    await Promise.all(listeners);
    assert.deepEqual(order, ["block", "background"]);
  });

  test("to a dispatcher that has handed its handle to a worker, even in a run", async () => {
    const n = uniqueName();
    await client.run(async () => {
      const first = await lock(n).acquire();
      const worker = queued(n).then(() => first.release());
      assert.ok((await reentrant(n).acquire()).token > first.token);
      await worker;
    });
  });

  test("to an upgrade of an outer lock", async () => {
    const reader = lock(uniqueName()).shared();
    await using outer = await reader.acquire();
    await outer.within(() =>
      reader.using(async (inner) => {
        for (const handle of [outer, inner]) {
          await assert.rejects(handle.upgrade({ waitMs: HANG_MS }), { reason: "SELF_DEADLOCK" });
        }
      }),
    );
  });
});

test("transfers in opposite directions with nested blocks have one victim", async () => {
  const [a, b] = [uniqueName(), uniqueName()];
  let holding = 0;
  const transfer = (from: string, to: string): Promise<string> =>
    lock(from).using(async () => {
      holding++;
      await eventually(() => holding === 2);
      return await lock(to).using(() => "done");
    });
  const reason = (e: unknown): string => (e as HoldfastError).reason;
  const results = await Promise.all([transfer(a, b).catch(reason), transfer(b, a).catch(reason)]);
  assert.deepEqual(results.sort(), ["DEADLOCK_VICTIM", "done"]);
});

test("a reentrant lock nests in the enclosing grant", async () => {
  const n = uniqueName();
  await lock(n).using(async (outer) => {
    await client.lockAll([reentrant(n)]).using(async (inner) => {
      assert.equal(inner.token, outer.token);
      const holder = (await client.getLock(n)).holders.find((h) => h.grant.id === inner.grantId);
      assert.deepEqual(holder?.parentGrantIds, [outer.grantId]);
    });
  });
});

test("HF-5.4: an inner scope upgrades an outer lock without waiting for itself", async () => {
  const reader = reentrant(uniqueName()).shared();
  await reader.using(async (outer) => {
    await reader.using(() => outer.upgrade({ waitMs: 0 }));
    await outer.downgrade();
    await using child = await reader.acquire({ parent: outer });
    await assert.rejects(outer.upgrade({ waitMs: 0 }), { reason: "HELD" });
    await outer.upgrade({ waitMs: 0, parent: child });
  });
});

describe("code that outlives its scope", () => {
  const probe = (n: string) => AsyncResource.bind(() => reentrant(n).tryAcquire());

  test("does not enter the lock of a finished within", async () => {
    await using handle = await lock(uniqueName()).acquire();
    const leftovers = [
      handle.within(() => probe(handle.name)),
      await handle.within(() => turn(probe(handle.name))),
    ];
    for (const leftover of leftovers) assert.equal(await leftover(), undefined);
  });

  test("waits for the lock of a finished within, even from a block that started in it", async () => {
    await using handle = await lock(uniqueName()).acquire();
    const wait = (): Promise<Handle> => lock(handle.name).acquire({ waitMs: 1 });
    const [leftover] = handle.within(() => [lock(uniqueName()).using(wait)]);
    await assert.rejects(leftover!, { reason: "WAIT_LIMIT_REACHED" });
  });

  test("waits for a later sibling on the parent's name", async () => {
    const n = uniqueName();
    await lock(n).using(async () => {
      const leftover = await reentrant(n).using(() => probe(n));
      assert.equal(await reentrant(n).using(leftover), undefined);
    });
  });

  test("keeps waiting when its parent is released", async () => {
    const blocker = await lock(uniqueName()).acquire();
    const { child } = await lock(uniqueName()).using(() => ({ child: lock(blocker.name).using(() => "granted") }));
    await blocker.release();
    assert.equal(await child, "granted");
  });
});

test("a background block waits for its parent, and survives the end of the run", async () => {
  const n = uniqueName();
  let background: Promise<bigint> | undefined;
  const first = await client.run(() =>
    lock(n).using(async ({ token }) => {
      assert.equal(await lock(uniqueName()).using({ background: true }, () => reentrant(n).tryAcquire()), undefined);
      background = lock(n).using({ background: true }, (h) => h.token);
      await queued(n);
      return token;
    }),
  );
  assert.ok((await background!) > first);
});

test("the owner of a handle keeps its parents, and a new owner has none", async () => {
  const n = uniqueName();
  await using parent = await lock(n).acquire();
  await using child = await lock(`${n}/1`).acquire({ parent });
  assert.ok(await child.owner.lock(`${n}/2`).tryAcquire());
  assert.equal(await parent.within(() => client.owner().lock(`${n}/3`).tryAcquire()), undefined);
});

test("a campaign waits for a leader in its own scope, and nested holders do not lead", async () => {
  const election = client.election(uniqueName());
  await using lead = await election.campaign("first");
  await lead.within(async () => {
    await assert.rejects(election.campaign("second", { waitMs: 1 }), { reason: "WAIT_LIMIT_REACHED" });
    assert.equal((await reentrant(election.name).using(() => election.leader()))?.value, "first");
  });
});

test("with more than 256 enclosing scopes, the overlapping parent is still sent", async () => {
  const handles = await Promise.all(Array.from({ length: 300 }, () => lock(uniqueName()).acquire()));
  const descend = (i: number): Promise<Handle | undefined> =>
    handles[i]?.within(() => descend(i + 1)) ?? reentrant(`${handles[0]!.name}/leaf`).tryAcquire();
  const leaf = await descend(0);
  assert.ok(leaf);
  await Promise.all([leaf, ...handles].map((handle) => handle.release()));
});

test("nesting beyond the limit is rejected", async () => {
  const lock = client.reentrantLock(uniqueName(), { waitMs: 0 });
  const recurse = (): Promise<void> => lock.using(recurse);
  await assert.rejects(recurse(), { reason: "INVALID_ARGUMENT" });
});

describe("run", () => {
  test("enters only through its explicit owner, and releases only the locks of that owner", async () => {
    const n = uniqueName();
    const kept = await client.run(async (owner) => {
      const [first] = await Promise.all([lock(`${n}/1`).acquire(), owner.lock(`${n}/2`).acquire()]);
      for (const name of [n, `${n}/1`, `${n}/2/a`]) assert.equal(await lock(name).tryAcquire(), undefined);
      assert.equal(await owner.lock(`${n}/1/a`).tryAcquire(), undefined);
      assert.ok(await owner.lock(`${n}/2/a`).tryAcquire());
      return first;
    });
    assert.deepEqual([(await client.getLock(`${n}/2`)).holdersTotal, kept.held], [0, true]);
  });

  test("reports no deadlock when one block holds a lock and a concurrent one waits", async () => {
    const [a, b] = [uniqueName(), uniqueName()];
    const rival = await lock(b).acquire();
    await client.run(async () => {
      // Plain acquires that were released or failed have no effect on later blocks.
      await (await lock(a).acquire()).release();
      assert.equal(await lock(b).tryAcquire(), undefined);
      const holding = lock(a).using(async () => {
        await queued(b);
        await assert.rejects(outside(() => rival.owner.lock(a).acquire({ waitMs: 1 })), { reason: "WAIT_LIMIT_REACHED" });
        await rival.release();
      });
      await Promise.all([holding, lock(b).using(() => undefined)]);
    });
  });

  type Step = (n: string, work: Work, owner: Owner) => Promise<unknown>;
  const block: Step = (n, work) => lock(n).using(work);
  const plainStep: Step = (n, work) => plain(n, work);
  const deadlocks: Record<string, [Step, Step]> = {
    "a block in a block": [block, block],
    "a plain acquire in a block": [block, plainStep],
    "a plain acquire after a plain acquire": [plainStep, plainStep],
    "a block after a plain acquire": [plainStep, block],
    "its explicit owner in a block": [block, (n, _, owner) => lock(n).acquire({ owner })],
  };
  for (const [title, [first, second]] of Object.entries(deadlocks)) {
    test(`retries a deadlock of ${title}`, async () => {
      const [a, b] = [uniqueName(), uniqueName()];
      const rival = await lock(b).acquire();
      let attempts = 0;
      const contend = async (owner: Owner): Promise<void> => {
        if (++attempts === 1) {
          void outside(() => rival.owner.lock(a).using(() => rival.release()));
          await queued(a);
        }
        await second(b, () => turn(), owner);
      };
      await client.run((owner) => first(a, () => contend(owner), owner));
      assert.equal(attempts, 2);
    });
  }

  for (const onDeadlock of ["abort-wait", "release-owner"] as const) {
    test(`retries when a scope with its own owner is the victim, with ${onDeadlock}`, async () => {
      const [a, b] = [uniqueName(), uniqueName()];
      const rival = await lock(`${b}/1`).acquire();
      let attempts = 0;
      await client.run(async (owner) => {
        await owner.lock(`${b}/2`).acquire(); // overlaps b, so it does not enclose that request
        await lock(a).using(async () => {
          if (++attempts > 1) return;
          outside(() => rival.owner.lock(a).using(() => undefined)).catch(() => undefined);
          await queued(a);
          await lock(b).acquire({ onDeadlock });
        });
      });
      assert.equal(attempts, 2);
    });
  }
});
