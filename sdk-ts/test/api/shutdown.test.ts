/** HF-11.9: closing a client, and exceptions on the waiting path, against a fake server. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, test } from "node:test";

import type { Telemetry } from "../../src/index.js";
import { ClientFixture } from "../support/client_fixture.js";
import { queued } from "../support/session_fixture.js";
import { settle } from "../support/virtual_time.js";

const CLOSED = { reason: "CLOSED" };

let f: ClientFixture;
beforeEach(() => (f = new ClientFixture()));
afterEach(() => f.core.close({ release: true }));

describe("close", () => {
  test("refuses new work, lets work that holds a lock finish, and then closes the session", async () => {
    const owner = f.client.owner();
    const a = await f.acquire("a", { owner });
    f.overrides.set("acquire waiting", ["acquire", queued()]);
    const waiting = assert.rejects(f.acquire("waiting"), CLOSED);
    await settle();
    const closed = f.client.close();
    await waiting;
    await assert.rejects(f.acquire("new"), CLOSED);
    await assert.rejects(f.acquire("new", { owner: f.client.owner() }), CLOSED);
    await assert.rejects(a.within(() => f.acquire("new", { background: true })), CLOSED);
    await assert.rejects(f.client.acquireDetached("new"), CLOSED);
    const nested = await Promise.all([
      a.within(() => f.acquire("b")),
      f.acquire("c", { parent: a }),
      f.acquire("d", { owner }),
    ]);
    for (const handle of [a, ...nested]) {
      await settle();
      assert.deepEqual([handle.held, f.closed], [true, []]);
      await handle.release();
    }
    await closed;
    assert.deepEqual([f.closed, f.warnings], [[[1n, false]], []]);
  });

  test("after its timeout, cancels waits, signals loss and leaves the locks to expire", async () => {
    const a = await f.acquire("a");
    f.overrides.set("acquire b", ["acquire", queued()]);
    const waiting = assert.rejects(f.acquire("b", { parent: a }), CLOSED);
    await settle();
    await Promise.all([f.core.processRef.until(f.client.close({ timeoutMs: 0 })), waiting]);
    await a.release();
    assert.deepEqual([a.lostReason, f.closed, f.requests], ["closed", [], ["acquire a", "acquire b", "cancel"]]);
    assert.match(f.warnings.join(), /closed while holding a;/);
  });

  test("does not wait for the block that calls it", async () => {
    const block = f.client.lock("a").using(() => f.client.close({ timeoutMs: Infinity }));
    await assert.rejects(block, { lostReason: "closed" });
    assert.deepEqual([f.closed, f.requests], [[], ["acquire a"]]);
  });

  test("never returns a handle whose session it has closed", async () => {
    for (let ticks = 0, granted = false; !granted; ticks += 4) {
      assert.ok(ticks < 400, "the close always came first");
      f = new ClientFixture();
      const requested = new Promise<void>((resolve) => f.overrides.set("acquire a", resolve));
      const work = f.acquire("a").then(
        async (handle) => {
          granted = true;
          await settle();
          assert.ok(handle.held);
          await handle.release();
        },
        (e: unknown) => assert.equal((e as typeof CLOSED).reason, "CLOSED"),
      );
      await requested;
      for (let i = 0; i < ticks; i++) await Promise.resolve();
      await Promise.all([f.client.close(), work]);
    }
  });
});

describe("an exception leaks no request or grant", () => {
  const fail = (): never => {
    throw new Error("injected");
  };

  for (const step of ["acquire", "end", "hold", "run", "hold end", "released", "lost"]) {
    test(`in the telemetry hook ${step}`, async () => {
      const at = (name: string): unknown => name === step && fail();
      const span = { trace: undefined, run: <T>(fn: () => T) => (at("run"), fn()), end: () => at("hold end") };
      const telemetry: Telemetry = {
        acquire: () => (at("acquire"), { end: () => at("end"), hold: () => (at("hold"), span) }),
        released: () => at("released"),
        lost: () => at("lost"),
      };
      f = new ClientFixture({ telemetry, logger: { info: fail, warn: fail, error: fail } });
      const result = await f.client.lock("a").using(() => "done").catch(String);
      assert.deepEqual([result, f.held.size], [step === "run" ? "Error: injected" : "done", 0]);
      const b = await f.acquire("b");
      const { signal } = b;
      await f.emitLoss(b);
      assert.ok(signal.aborted);
    });
  }

  for (const method of ["addEventListener", "removeEventListener"] as const) {
    test(`in the signal's ${method}`, async () => {
      await f.core.session();
      const signal = Object.assign(new AbortController().signal, { [method]: fail });
      await f.client.lock("a").using({ signal }, () => undefined).catch(() => undefined);
      await settle();
      assert.equal(f.held.size, 0);
    });
  }
});
