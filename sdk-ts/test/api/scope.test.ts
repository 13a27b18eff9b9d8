/** Edge cases of `using`, `run` and their options, against a real server. */
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { after, before, describe, test } from "node:test";

import { type Client, type Handle, HoldfastError, LostError, type Reason } from "../../src/index.js";
import { connectTo, Server, uniqueName } from "../support/server.js";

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

const hasReason = (reason: Reason) => (e: unknown) => HoldfastError.is(e, reason);

async function holders(lock: string): Promise<number> {
  return (await other.getLock(lock)).holdersTotal;
}

/** Returns a promise and the function that resolves it. */
function gate(): [Promise<void>, () => void] {
  let open = (): void => undefined;
  return [new Promise((resolve) => (open = resolve)), open];
}

describe("a lock that is lost when its grant arrives", () => {
  const shortLease = { leaseMs: 100 };
  let wideMarginClient: Client;

  before(() => {
    wideMarginClient = connectTo(server, { safetyMarginMs: 1000 });
  });
  after(() => wideMarginClient.close({ release: true }));

  test("HF-11.3: does not run the function passed to using", async () => {
    let ran = false;
    await assert.rejects(
      wideMarginClient.lock(uniqueName()).using(shortLease, () => (ran = true)),
      hasReason("LOST"),
    );
    assert.equal(ran, false);
  });

  test("HF-11.2: fails to upgrade even if it is already exclusive", async () => {
    await assert.rejects((await wideMarginClient.lock(uniqueName()).acquire(shortLease)).upgrade(), hasReason("LOST"));
  });
});

describe("using", () => {
  test("keeps its lock and those acquired in it, but is cancelled, when the enclosing run ends first", async () => {
    const [n, plain] = [uniqueName(), uniqueName()];
    const [inside, enter] = gate();
    const [later, resume] = gate();
    let branch: Promise<unknown> = Promise.resolve();
    await client.run(async (owner) => {
      branch = client.lock(n).using(async (h) => {
        await owner.lock(plain).acquire();
        enter();
        await later;
        assert.ok(hasReason("CANCELLED")(h.signal.reason));
        await assert.rejects(owner.lock(plain).acquire(), hasReason("CANCELLED"));
      });
      await inside;
    });
    assert.deepEqual([await holders(n), await holders(plain)], [1, 1]);
    resume();
    await branch;
    assert.deepEqual([await holders(n), await holders(plain)], [0, 0]);
  });

  test("runs a callback that outlives it in the enclosing scope", async () => {
    const n = uniqueName();
    let later = (): Promise<Handle> => Promise.reject(new Error("never set"));
    await client.lock(n).using(async (outer) => {
      await client.lock(uniqueName()).using(() => {
        later = AsyncResource.bind(() => client.reentrantLock(n).using({ waitMs: 0 }, (h) => h));
      });
      assert.equal((await later()).token, outer.token);
    });
    assert.equal((await later()).released, true);
  });
});

describe("run", () => {
  test("HF-11.7: does not retry when an unrelated lock was the deadlock victim", async () => {
    let attempts = 0;
    const run = client.run(async () => {
      await client.lock(uniqueName()).acquire();
      if (++attempts === 1) throw new LostError("another", 1n, "victim", "");
    });
    await assert.rejects(run, hasReason("LOST"));
  });

  test("does not retry after the client is closed", async () => {
    const closed = connectTo(server);
    let attempts = 0;
    const run = closed.run(async () => {
      await closed.close();
      if (++attempts === 1) throw new HoldfastError("DEADLOCK_VICTIM", "");
    });
    await assert.rejects(run, hasReason("DEADLOCK_VICTIM"));
  });
});

test("an upgrade right after a downgrade leaves the lock exclusive", async () => {
  await client.lock(uniqueName()).using(async (h) => {
    await Promise.all([h.downgrade(), h.upgrade()]);
    assert.equal(h.claims[0]?.mode, "exclusive");
  });
});

test("an undefined option does not override its default", async () => {
  const n = uniqueName();
  const lock = client.lock(n, { waitMs: 0 });
  await other.lock(n).using(async () => {
    await assert.rejects(lock.acquire({ waitMs: undefined }), hasReason("HELD"));
    await assert.rejects(client.lockAll([lock], { waitMs: undefined }).acquire(), hasReason("HELD"));
    await assert.rejects(
      client.election(n, { waitMs: 0 }).campaign("", { waitMs: undefined }),
      hasReason("HELD"),
    );
  });
});

test("a null or invalid signal does not leak a lock", async () => {
  const n = uniqueName();
  await client.lock(n).using({ signal: null as never }, () => undefined);
  await assert.rejects(
    client.lock(n).acquire({ signal: new AbortController() as never }),
    hasReason("INVALID_ARGUMENT"),
  );
  assert.equal(await holders(n), 0);
});

test("an abort reason is not mistaken for the outcome of the acquire", async () => {
  const signal = AbortSignal.abort(new HoldfastError("HELD", "an unrelated lock is held"));
  await assert.rejects(client.lock(uniqueName()).tryAcquire({ signal }), hasReason("CANCELLED"));
});

test("unencodable and oversized requests are rejected locally", async () => {
  await assert.rejects(client.listLocks("", { pageSize: Infinity }).next(), hasReason("INVALID_ARGUMENT"));
  // A proxy's rejection could look retryable and block the operations queued behind this one.
  await assert.rejects(client.lock(uniqueName()).acquire({ metadata: "x".repeat(2 ** 20) }), /request is too large/);
});
