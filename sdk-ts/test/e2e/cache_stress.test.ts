/** Cached locks under load, on the real clock. Set `SEED` to try other choices. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setImmediate as turn, setTimeout as sleep } from "node:timers/promises";

import { type AcquireOptions, createClient, HoldfastError } from "../../src/index.js";
import * as web from "../../src/web.js";
import { PATIENT, Server, uniqueName } from "../support/server.js";

const SEED = Number(process.env["SEED"] ?? 1);
const STEPS = 150;

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

/** Returns a generator of integers below its argument (Park and Miller). */
function seeded(seed: number): (n: number) => number {
  let state = seed;
  return (n) => (state = (state * 48_271) % 2_147_483_647) % n;
}

test(`no two uses overlap, within a client or across clients (seed ${SEED})`, async () => {
  const options = { endpoints: server.url, ...PATIENT, logger: { warn: () => undefined } };
  await using first = createClient(options);
  await using second = createClient(options);
  await using third = web.createClient(options);
  const clients = [first, second, third];
  const prefix = uniqueName();
  const resources = clients.map((_, i) => ({ name: `${prefix}/${i}`, readers: 0, writers: 0, nested: 0, token: 0n }));
  const grants = new Set<bigint>();
  let uses = 0;

  async function step(home: number, random: (n: number) => number): Promise<void> {
    // Each client mostly uses its own name, so that reuse and recalls both occur.
    const resource = resources[random(60) === 0 ? random(3) : home]!;
    const shared = random(60) === 0;
    const base = [first, second][home]?.reentrantLock(resource.name) ?? third.lock(resource.name);
    const lock = shared ? base.shared() : base;
    const pause = (): Promise<unknown> => (random(30) === 0 ? sleep(random(15)) : random(2) === 0 ? turn() : Promise.resolve());
    const rare: (() => AcquireOptions)[] = [
      () => ({ waitMs: 0 }),
      () => ({ waitMs: 1 }),
      () => ({ signal: AbortSignal.timeout(random(3)) }),
      () => ({ cached: false }),
    ];
    await lock.using({ cached: true, ...rare[random(200)]?.() }, async (handle) => {
      assert.deepEqual([resource.writers, shared ? 0 : resource.readers], [0, 0], "overlap");
      if (!shared) assert.ok(handle.token >= resource.token, "the token decreased");
      if (!shared) resource.token = handle.token;
      resource[shared ? "readers" : "writers"]++;
      uses++;
      grants.add(handle.grantId);
      await pause();
      const enter = (): Promise<void> =>
        lock.using({ cached: true, parent: handle }, async () => {
          assert.equal(resource.nested++, 0, "overlap of nested uses");
          await pause();
          resource.nested--;
        });
      const extra = random(40);
      if (extra === 0) await handle.renew();
      if (extra <= 4 && !shared) await Promise.all(Array.from({ length: extra === 1 ? 3 : 1 }, enter));
      resource[shared ? "readers" : "writers"]--;
    });
  }

  const task = async (_: unknown, i: number): Promise<void> => {
    const random = seeded(SEED * 1000 + i + 1);
    for (let n = 0; n < STEPS; n++) {
      await step(i % 3, random).catch((e: unknown) => {
        if (!HoldfastError.is(e, "HELD", "WAIT_LIMIT_REACHED", "SUSPENDED", "CANCELLED")) throw e;
      });
    }
  };
  await Promise.all(Array.from({ length: 12 }, task));
  assert.ok(grants.size < uses, `${uses} uses shared no grant`);
  for (const { name } of resources) await first.lock(name).using(() => undefined); // nothing has leaked
});

for (const [flavor, create] of [["Node", createClient], ["web", web.createClient]] as const) {
  for (const callers of [1, 8]) {
    test(`${callers} callers of the ${flavor} client that only hit let the event loop turn every millisecond`, async () => {
      await using client = create({ endpoints: server.url, ...PATIENT });
      const lock = client.lock(uniqueName(), { cached: true });
      let [uses, sinceTurn, longest] = [0, 0, 0];
      const watch = async (): Promise<void> => {
        for (; uses < 100; sinceTurn = 0) await turn();
      };
      const work = (): void => {
        // At least 0.5 ms on any machine. A slower one has fewer uses in each turn.
        for (const end = performance.now() + 0.5; performance.now() < end; );
        uses++;
        longest = Math.max(longest, ++sinceTurn);
      };
      const call = async (): Promise<void> => {
        while (uses < 100) await lock.using(work);
      };
      await Promise.all([watch(), ...Array.from({ length: callers }, call)]);
      assert.ok(longest <= 20, `${longest} of 100 uses in one turn, want at most 20`);
    });
  }
}
