/** Tests that need separate processes or threads: clean exit and worker threads. */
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

import { connectTo, eventually, HANG_MS, Server } from "../support/server.js";

const run = promisify(execFile);
const program = (file: string): string => path.join(import.meta.dirname, "../programs", file);

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

test("HF-11.9: a process exits after closing its clients", async () => {
  const { stdout, stderr } = await run(process.execPath, [program("close_clients.js"), server.url], {
    timeout: HANG_MS,
  });
  assert.equal(stdout, "done\n");
  assert.equal(stderr, ""); // no leak warnings
  await using client = connectTo(server);
  assert.equal((await client.getLock("close/a")).holdersTotal, 0);
});

test("HF-11.9: a process exits after closing a client that is still connecting", async (t) => {
  // Simulate a black hole: block the listener's thread and fill its accept queue.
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
  const args = [program("close_while_connecting.js"), `http://127.0.0.1:${port}`];
  const { stdout, stderr } = await run(process.execPath, args, { timeout: HANG_MS });
  assert.deepEqual([stdout, stderr], ["UNAVAILABLE\n", ""]);
});

test("HF-11.7: a probe of an unresponsive node does not keep the process alive", async (t) => {
  const unresponsive = createServer((socket) => void socket.on("error", () => undefined).resume());
  await once(unresponsive.listen(0, "127.0.0.1"), "listening");
  t.after(() => unresponsive.close());
  const args = [
    program("exit_during_probe.js"),
    `127.0.0.1:${(unresponsive.address() as AddressInfo).port}`,
    server.url,
  ];
  const { stdout } = await run(process.execPath, args, { timeout: HANG_MS });
  assert.equal(stdout, "probing\n");
});

test("HF-11.9: the web client aborts its streams in Node after a garbage collection", async () => {
  const args = ["--expose-gc", program("close_after_gc.js"), server.url];
  assert.equal((await run(process.execPath, args, { timeout: HANG_MS })).stdout, "CLOSED\n");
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
          else reject(new Error(`worker exited with code ${code}`));
        });
      });
    }),
  );
  assert.equal(new Int32Array(memory)[0], 40);
});

test("a test server exits and deletes its data when its parent is killed", async () => {
  const dir = mkdtempSync(path.join(tmpdir(), "holdfast-none-"));
  const child = fork(program("start_server.js"), { env: { ...process.env, TMPDIR: dir } });
  const [pid] = (await once(child, "message")) as [number];
  const isRunning = (): boolean => {
    try {
      return process.kill(pid, 0);
    } catch {
      return false;
    }
  };
  assert.ok(isRunning());
  assert.equal(readdirSync(dir).length, 1);
  child.kill("SIGKILL");
  await eventually(() => !isRunning() && readdirSync(dir).length === 0);
  rmdirSync(dir);
});

test("a test server that cannot start reports the cause and leaves no data", async () => {
  const dir = mkdtempSync(path.join(tmpdir(), "holdfast-none-"));
  process.env["TMPDIR"] = dir;
  await assert.rejects(Server.start(2), /must be 1, 3 or 5/);
  await assert.rejects(Server.start(1, { binary: "/nowhere/holdfast" }), /set HOLDFAST_BIN/);
  delete process.env["TMPDIR"];
  rmdirSync(dir); // fails unless the directory is empty
});
