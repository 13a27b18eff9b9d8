/** Whole programs: they end by themselves, worker threads exclude each other, a program that was
 * stopped notices. */
import assert from "node:assert/strict";
import { execFile, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmdirSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import * as path from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";

import { createClient } from "../src/index.js";
import { eventually, name, Server } from "./server.js";

const run = promisify(execFile);
const program = (file: string): string => path.join(import.meta.dirname, "programs", file);

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

test("HF-11.9: a program with closed clients ends by itself", async () => {
  const { stdout, stderr } = await run(process.execPath, [program("leaves.js"), server.url], {
    timeout: 60_000,
  });
  assert.equal(stdout, "done\n");
  assert.equal(stderr, ""); // no warning of a leak either
  await using client = createClient({ endpoints: server.url });
  assert.equal((await client.getLock("leaves/a")).holdersTotal, 0);
});

test("HF-11.9: so does one whose client was connecting to an address that swallows packets", async (t) => {
  // A listener whose thread stands still, and whose queue is full.
  const listener = new Worker(
    `const server = require("net").createServer().listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
      require("worker_threads").parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`,
    { eval: true },
  );
  const [port] = (await once(listener, "message")) as [number];
  const queued = Array.from({ length: 4 }, () => connect(port, "127.0.0.1"));
  t.after(() => {
    for (const socket of queued) socket.destroy();
    return listener.terminate();
  });
  const args = [program("swallowed.js"), `http://127.0.0.1:${port}`];
  const { stdout, stderr } = await run(process.execPath, args, { timeout: 30_000 });
  assert.deepEqual([stdout, stderr], ["UNAVAILABLE\n", ""]);
});

test("HF-11.7: a check of a silent node keeps no program alive", async (t) => {
  const silent = createServer((socket) => void socket.on("error", () => undefined).resume());
  await once(silent.listen(0, "127.0.0.1"), "listening");
  t.after(() => silent.close());
  const args = [program("checks.js"), `127.0.0.1:${(silent.address() as AddressInfo).port}`, server.url];
  const { stdout } = await run(process.execPath, args, { timeout: 30_000 });
  assert.ok(Number.parseInt(stdout) < 2000, `it stayed for ${stdout} ms`); // a check has 3 s
});

test("HF-11.9: the entry for browsers ends its streams in Node too, whenever garbage is collected", async () => {
  const args = ["--expose-gc", program("collected.js"), server.url];
  assert.equal((await run(process.execPath, args, { timeout: 60_000 })).stdout, "CLOSED\n");
});

test("worker threads exclude each other", async () => {
  const memory = new SharedArrayBuffer(4);
  const workerData = { endpoints: server.url, memory, rounds: 10 };
  await Promise.all(
    Array.from({ length: 4 }, () => {
      const worker = new Worker(program("worker.js"), { workerData });
      return new Promise<void>((resolve, reject) => {
        worker.once("error", reject);
        worker.once("exit", (code) => {
          if (code === 0) resolve();
          else reject(new Error(`the worker ended with ${code}`));
        });
      });
    }),
  );
  assert.equal(new Int32Array(memory)[0], 40);
});

test("HF-11.2: a program that was stopped past its deadline sees it at its next use", async () => {
  const lock = name();
  const child = fork(program("stopped.js"), [server.url, lock]);
  const said: string[] = [];
  child.on("message", (m) => void said.push(m as string));
  await eventually(() => said.includes("holding"));
  process.kill(child.pid!, "SIGSTOP");
  await using client = createClient({ endpoints: server.url });
  await using next = await client.lock(lock).acquire({ waitMs: 30_000 });
  process.kill(child.pid!, "SIGCONT");
  await eventually(() => said.length >= 2);
  assert.equal(said[1], "LOST expired");
  assert.ok(next.held);
  await eventually(() => child.exitCode !== null);
});

test("a test run that is killed leaves no server behind, and no data", async () => {
  const dir = mkdtempSync(path.join(tmpdir(), "holdfast-none-"));
  const tests = fork(program("serves.js"), { env: { ...process.env, TMPDIR: dir } });
  const [pid] = (await once(tests, "message")) as [number];
  const runs = (): boolean => {
    try {
      return process.kill(pid, 0);
    } catch {
      return false;
    }
  };
  assert.ok(runs());
  assert.equal(readdirSync(dir).length, 1);
  tests.kill("SIGKILL");
  await eventually(() => !runs() && readdirSync(dir).length === 0);
  rmdirSync(dir);
});

test("a server that cannot start says why, and leaves no data behind", async () => {
  const dir = mkdtempSync(path.join(tmpdir(), "holdfast-none-"));
  process.env["TMPDIR"] = dir;
  await assert.rejects(Server.start(2), /has 1, 3 or 5/);
  await assert.rejects(Server.start(1, { binary: "/nowhere/holdfast" }), /set HOLDFAST_BIN/);
  delete process.env["TMPDIR"];
  rmdirSync(dir); // it is empty
});
