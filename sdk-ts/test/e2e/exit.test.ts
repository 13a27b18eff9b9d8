/** HF-11.9: what keeps a process alive, and what happens to its locks when it exits. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { after, before, test } from "node:test";
import { promisify } from "node:util";

import type { Client } from "../../src/index.js";
import { connectTo, eventually, HANG_MS, PATIENT, Server, uniqueName } from "../support/server.js";

let server: Server;
let client: Client;

before(async () => {
  server = await Server.start(3);
  client = connectTo(server);
});

after(async () => {
  await client.close({ release: true });
  await server.stop();
});

/** Runs a program and returns its output. Its session outlives the test unless it is closed. */
async function program(lock: string, body: string, endpoints = server.urls): Promise<string> {
  const code = `
    import { setTimeout as sleep } from "node:timers/promises";
    import { createClient } from ${JSON.stringify(new URL("../../src/index.js", import.meta.url))};
    const options = { endpoints: ${JSON.stringify(endpoints)}, ...${JSON.stringify(PATIENT)} };
    const client = createClient(options);
    const name = ${JSON.stringify(lock)};
    const lock = client.lock(name);
    const kept = (globalThis.kept = []); // A handle that is garbage collected causes a warning.
    ${body}`;
  const args = ["--input-type=module", "--eval", code];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: HANG_MS });
  assert.equal(stderr, "");
  return stdout.trim();
}

const holders = async (lock: string): Promise<number> => (await client.getLock(lock)).holdersTotal;

test("a finished program exits and releases its locks, except detached ones", async () => {
  const [n, detached] = [uniqueName(), uniqueName()];
  const output = await program(
    n,
    `
    for (let i = 0; i < 12; i++) kept.push(await createClient(options).lock(name).shared().acquire());
    const handle = await lock.shared().acquire();
    kept.push(handle);
    handle.addEventListener("lost", () => console.log("lost"));
    handle.signal.addEventListener("abort", () => console.log(handle.signal.reason.reason));
    await client.acquireDetached("${detached}", { ttlMs: 600_000 });
    await client.watch(name).next();`,
  );
  assert.deepEqual([output, await holders(n), await holders(detached)], ["RELEASED", 0, 1]);
});

test("pending calls and running scopes keep the process alive", async () => {
  const n = uniqueName();
  await using blocker = await client.lock(n).shared().acquire();
  // These timers are unreferenced, so only the client can keep the process alive until they fire.
  const output = program(
    n,
    `
    const idle = () => sleep(50, undefined, { ref: false });
    const reader = await lock.shared().acquire();
    for (const call of [
      (options) => lock.acquire(options),
      (options) => reader.upgrade(options),
      (options) => client.acquireDetached(name, options),
      (options) => client.election(name).observe(options).next(),
      async (options) => { for await (const _ of client.watch(name, options)); },
    ]) {
      await call({ signal: AbortSignal.timeout(100) }).catch((e) => console.log(e.reason));
    }
    await lock.shared().using(idle);
    await client.run(idle);
    await reader.within(idle);
    await reader.renew();
    await reader.release();
    await lock.using({ metadata: "last" }, () => console.log("granted"));`,
  );
  const queued = async () => (await client.getLock(n)).waiters.some((w) => w.metadata === "last");
  await Promise.race([output, eventually(queued)]);
  await blocker.release();
  assert.equal(await output, `${"CANCELLED\n".repeat(5)}granted`);
});

test("the application's beforeExit work finishes under its lock", async () => {
  const n = uniqueName();
  const output = await program(
    n,
    `
    const handle = await lock.acquire();
    process.once("beforeExit", () => sleep(50).then(() => console.log(handle.held)));`,
  );
  assert.deepEqual([output, await holders(n)], ["true", 0]);
});

test("a close waits for a running block, but not for a handle that nothing can be using", async () => {
  const n = uniqueName();
  const output = await program(
    n,
    `
    await lock.shared().acquire();
    await new Promise((resolve) => lock.shared().using(async (handle) => {
      resolve();
      await sleep(50, undefined, { ref: false });
      console.log(handle.held);
    }));
    await client.close({ timeoutMs: Infinity });
    console.log("closed");`,
  );
  assert.deepEqual([output, await holders(n)], ["true\nclosed", 0]);
});

test("a close waits for the release at exit", async () => {
  const n = uniqueName();
  const output = await program(
    n,
    `
    kept.push(await lock.acquire());
    kept[0].signal.addEventListener("abort", () => client.close().then(() => console.log("closed")));`,
  );
  assert.deepEqual([output, await holders(n)], ["closed", 0]);
});

test("HF-11.26: exiting waives the minimum hold of a grant that no caller received", async (t) => {
  const [n, node] = [uniqueName(), new URL(server.urls[0] ?? "")];
  // Delays responses, so that the program finishes before its grant arrives.
  const proxy = createServer((downstream) => {
    const upstream = connect(Number(node.port), node.hostname);
    upstream.on("data", (data) => setTimeout(() => downstream.write(data), 200));
    upstream.on("error", () => downstream.destroy());
    downstream.on("error", () => upstream.destroy()).pipe(upstream);
  }).listen(0, "127.0.0.1");
  t.after(() => proxy.close());
  await once(proxy, "listening");
  const output = await program(
    n,
    `
    const delayed = createClient({ ...options, followLeader: false }).lock(name);
    await delayed.using(() => {});
    await delayed.tryAcquire({ minHoldMs: 3_600_000, signal: AbortSignal.timeout(50) }).catch((e) => console.log(e.reason));`,
    [`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`],
  );
  const { holdersTotal, tombstones } = await client.getLock(n);
  assert.deepEqual([output, holdersTotal, tombstones], ["CANCELLED", 0, []]);
});

test("a crash leaves its locks to expire", async () => {
  const n = uniqueName();
  await assert.rejects(program(n, `await lock.acquire(); throw new Error("crash");`), { code: 1 });
  assert.equal(await holders(n), 1);
});

test("a finished program exits although the server does not respond", async () => {
  await using frozen = await Server.start();
  const pid = frozen.pids[0]!;
  try {
    const body = `kept.push(await lock.acquire()); process.kill(${pid}, "SIGSTOP"); console.log("done");`;
    assert.equal(await program(uniqueName(), body, frozen.urls), "done");
  } finally {
    process.kill(pid, "SIGCONT");
  }
});

test("polling for a new leader does not keep the process alive", async () => {
  // The watch stays open, so the client would poll forever (HF-11.7).
  assert.equal(await program(uniqueName(), `await client.watch(name).next(); await sleep(1000);`), "");
});

test("HF-32.16: an idle cached grant does not keep the process alive, and is released at exit", async () => {
  const n = uniqueName();
  const output = await program(
    n,
    `
    const use = () => lock.using({ cached: true }, () => sleep(1, undefined, { ref: false }));
    await Promise.all([use(), use(), use()]);
    console.log("done");`,
  );
  assert.deepEqual([output, await holders(n)], ["done", 0]);
});
