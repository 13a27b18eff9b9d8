/** HF-11.5: which code may enter a lock, against a real server. */
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { type Client, createClient, type Handle, type Lock, type Owner } from "../../src/index.js";
import { eventually, Server, uniqueName } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
});

after(async () => {
  await client.close();
  await server.stop();
});

type Work = () => Promise<unknown>;

/** The wait limit turns a hang into a failure. */
const lock = (n: string): Lock => client.lock(n, { waitMs: 20_000 });
const queued = (n: string): Promise<void> => eventually(async () => (await client.getLock(n)).waitersTotal > 0);

async function plain(n: string, work: Work): Promise<void> {
  const handle = await lock(n).acquire();
  await work();
  await handle.release();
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
    "using a name below the parent": (job, work) => lock(`${job}/n`).using(work),
    "using the parent's name": (job, work) => lock(job).using(work),
    "acquiring an unrelated name": (job, work) => plain(`${job}-n`, work),
    "acquiring a name below the parent": (job, work) => plain(`${job}/n`, work),
    "each in its own run": (job, work) => client.run(() => lock(`${job}-n`).acquire().then(work)),
  };
  for (const [outer, scope] of Object.entries(scopes)) {
    for (const [inner, task] of Object.entries(tasks)) {
      test(`under ${outer}, ${inner}`, async () => {
        const job = uniqueName();
        let n = 0;
        const increment = async (): Promise<void> => {
          n = (await sleep(2, n)) + 1;
        };
        await scope(job, () => Promise.all(Array.from({ length: 10 }, () => task(job, increment))));
        assert.equal(n, 10);
      });
    }
  }
});

test("a plain acquire re-enters the innermost grant, and a block nests in it", async () => {
  const n = uniqueName();
  await lock(n).using(async (outer) => {
    await using again = await lock(n).acquire();
    assert.equal(again.grantId, outer.grantId);
    await lock(n).using(async (inner) => {
      assert.equal(inner.token, outer.token);
      const holder = (await client.getLock(n)).holders.find((h) => h.grant.id === inner.grantId);
      assert.deepEqual(holder?.parentGrantIds, [outer.grantId]);
    });
  });
});

test("HF-5.4: an inner scope upgrades an outer lock without waiting for itself", async () => {
  const reader = lock(uniqueName()).shared();
  await reader.using(async (outer) => {
    await reader.using(() => outer.upgrade({ waitMs: 0 }));
    await outer.downgrade();
    await using child = await reader.acquire({ parent: outer });
    await assert.rejects(outer.upgrade({ waitMs: 0 }), { reason: "HELD" });
    await outer.upgrade({ waitMs: 0, parent: child });
  });
});

describe("code that outlives its scope", () => {
  const probe = (n: string) => AsyncResource.bind(() => lock(n).tryAcquire());

  test("does not enter the lock of a finished within", async () => {
    await using handle = await lock(uniqueName()).acquire();
    const leftovers = [
      handle.within(() => probe(handle.name)),
      await handle.within(() => sleep(0, probe(handle.name))),
    ];
    for (const leftover of leftovers) assert.equal(await leftover(), undefined);
  });

  test("waits for a later sibling on the parent's name", async () => {
    const n = uniqueName();
    await lock(n).using(async () => {
      const leftover = await lock(n).using(() => probe(n));
      assert.equal(await lock(n).using(leftover), undefined);
    });
  });

  test("keeps waiting when its parent is released", async () => {
    const blocker = await lock(uniqueName()).acquire();
    const [child] = await lock(uniqueName()).using(() => [lock(blocker.name).using(() => "granted")]);
    await blocker.release();
    assert.equal(await child, "granted");
  });
});

test("a non-reentrant block waits for its parent, and survives the end of the run", async () => {
  const n = uniqueName();
  let background: Promise<bigint> | undefined;
  const first = await client.run(() =>
    lock(n).using(async ({ token, owner }) => {
      assert.equal(await lock(uniqueName()).using({ reentrant: false }, () => lock(n).tryAcquire()), undefined);
      background = lock(n).using({ reentrant: false, owner }, (h) => h.token);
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
    assert.equal((await lock(election.name).using(() => election.leader()))?.value, "first");
  });
});

test("with more than 256 enclosing scopes, the overlapping parent is still sent", async () => {
  const handles = await Promise.all(Array.from({ length: 300 }, () => lock(uniqueName()).acquire()));
  const descend = (i: number): Promise<Handle | undefined> =>
    handles[i]?.within(() => descend(i + 1)) ?? lock(`${handles[0]!.name}/leaf`).tryAcquire();
  assert.ok(await descend(0));
});

describe("run", () => {
  test("shares its owner between unrelated names only, and releases every lock", async () => {
    const n = uniqueName();
    await client.run(async (owner) => {
      await (await lock(n).acquire()).release();
      await Promise.all([lock(`${n}/1`).acquire(), lock(`${n}/2`).acquire()]);
      assert.equal(new Set((await client.getLock(n)).holders.map((h) => h.owner)).size, 1);
      for (const overlapping of [n, `${n}/1`, `${n}/1/a`])
        assert.equal(await lock(overlapping).tryAcquire(), undefined);
      assert.ok(await owner.lock(`${n}/1/a`).tryAcquire());
      await lock(n).mode("intention-shared").acquire();
      await lock(`${n}/3`).acquire({ reentrant: false });
    });
    assert.equal((await client.getLock(n)).holdersTotal, 0);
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
        await assert.rejects(rival.owner.lock(a).acquire({ waitMs: 50 }), { reason: "WAIT_LIMIT_REACHED" });
        await rival.release();
      });
      await Promise.all([holding, lock(b).using(() => undefined)]);
    });
  });

  type Step = (n: string, work: Work, owner: Owner) => Promise<unknown>;
  const block: Step = (n, work) => lock(n).using(work);
  const deadlocks: Record<string, [Step, Step]> = {
    "a block in a block": [block, block],
    "a plain acquire in a block": [block, plain],
    "a block after a plain acquire": [plain, block],
    "its explicit owner in a block": [block, (n, _, owner) => lock(n).acquire({ owner })],
  };
  for (const [title, [first, second]] of Object.entries(deadlocks)) {
    test(`retries a deadlock of ${title}`, async () => {
      const [a, b] = [uniqueName(), uniqueName()];
      const rival = await lock(b).acquire();
      let attempts = 0;
      const contend = async (owner: Owner): Promise<void> => {
        if (++attempts === 1) {
          void rival.owner.lock(a).using(() => rival.release());
          await queued(a);
        }
        await second(b, () => sleep(0), owner);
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
      await client.run(async () => {
        await lock(`${b}/2`).acquire(); // overlaps b, which therefore gets a new owner
        await lock(a).using(async () => {
          if (++attempts > 1) return;
          void rival.owner
            .lock(a)
            .using(() => undefined)
            .catch(() => undefined);
          await queued(a);
          await lock(b).acquire({ onDeadlock });
        });
      });
      assert.equal(attempts, 2);
    });
  }
});
