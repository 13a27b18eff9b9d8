/**
 * Runs the web entry point in headless Chromium against a real server, across origins. The modules
 * are loaded through an import map, so no bundler can hide a dependency on Node.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import * as http from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import * as path from "node:path";
import type { Readable, Writable } from "node:stream";
import { after, before, test } from "node:test";

import { escapeSegment } from "../../src/index.js";
import { connectTo, eventually, HANG_MS, PACKAGE, PATIENT, Server } from "../support/server.js";
import { CASES } from "../support/web_locks_cases.js";

/** Returns the browser executable. `$CHROMIUM` may be a path or a command name. */
function findChromium(): string {
  const configured = process.env["CHROMIUM"];
  const names = configured ? [configured] : ["chromium", "chromium-browser", "google-chrome"];
  const dirs = (process.env["PATH"] ?? "").split(path.delimiter);
  const candidates = names.flatMap((name) =>
    name.includes(path.sep) ? name : dirs.map((dir) => path.join(dir, name)),
  );
  const executable = candidates.find((file) => existsSync(file));
  if (executable !== undefined) return executable;
  throw new Error(`no browser found (tried ${names.join(", ")}); install Chromium or set CHROMIUM to its path`);
}

const CHROMIUM = findChromium();

interface PromiseWithResolvers {
  resolve(result: unknown): void;
  reject(e: Error): void;
}

/** A minimal DevTools protocol client that controls a browser over pipes. */
class Browser {
  readonly #dir = mkdtempSync(path.join(tmpdir(), "holdfast-chromium-"));
  readonly #process: ChildProcess;
  readonly #calls = new Map<number, PromiseWithResolvers>();
  #lastId = 0;
  #session: string | undefined;

  constructor() {
    this.#process = spawn(
      CHROMIUM,
      [
        "--headless=new",
        // Chromium does not support its sandbox when it runs as root.
        ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
        "--disable-gpu",
        "--disable-dev-shm-usage",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        "--remote-debugging-pipe",
        `--user-data-dir=${this.#dir}`,
        "about:blank",
      ],
      { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] },
    );
    let buffered = "";
    const out = this.#process.stdio[4] as Readable;
    out.setEncoding("utf8").on("data", (data: string) => {
      const messages = (buffered + data).split("\0");
      buffered = messages.pop()!;
      for (const text of messages) {
        const m = JSON.parse(text) as { id?: number; result?: unknown; error?: unknown };
        const call = this.#calls.get(m.id ?? 0);
        this.#calls.delete(m.id ?? 0);
        if (m.error === undefined) call?.resolve(m.result);
        else call?.reject(new Error(JSON.stringify(m.error)));
      }
    });
    this.#process.once("error", (e) => this.#fail(e));
    this.#process.once("exit", () => this.#fail(new Error("the browser exited")));
  }

  #fail(e: Error): void {
    for (const call of this.#calls.values()) call.reject(e);
    this.#calls.clear();
  }

  async #call<T>(method: string, params: object): Promise<T> {
    const id = ++this.#lastId;
    const message = { id, method, params, sessionId: this.#session };
    (this.#process.stdio[3] as Writable).write(`${JSON.stringify(message)}\0`);
    return await new Promise((resolve, reject) => this.#calls.set(id, { resolve, reject }));
  }

  async open(url: string): Promise<void> {
    const { targetId } = await this.#call<{ targetId: string }>("Target.createTarget", { url });
    const attach = { targetId, flatten: true };
    const attached = await this.#call<{ sessionId: string }>("Target.attachToTarget", attach);
    this.#session = attached.sessionId;
    await eventually(async () => (await this.eval("globalThis.ready === true")) === true).catch(async () =>
      assert.fail(String(await this.eval(`import("@holdfast/client/web")`))),
    );
  }

  /** Evaluates an expression in the page and awaits its result. */
  async eval(expression: string): Promise<unknown> {
    const response = await this.#call<{
      result: { value?: unknown };
      exceptionDetails?: { exception?: { description?: string } };
    }>("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    const thrown = response.exceptionDetails;
    if (thrown !== undefined) throw new Error(thrown.exception?.description ?? "evaluation failed");
    return response.result.value;
  }

  /** Shuts down gracefully, because the helpers of a killed browser keep writing to its profile. */
  async close(): Promise<void> {
    const ended = new Promise((resolve) => this.#process.once("exit", resolve));
    const killTimer = setTimeout(() => this.#process.kill("SIGKILL"), 10_000);
    this.#session = undefined;
    await this.#call("Browser.close", {}).catch(() => undefined); // the browser may exit before responding
    if (this.#process.exitCode === null && this.#process.signalCode === null) await ended;
    clearTimeout(killTimer);
    rmSync(this.#dir, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}

/** Returns the import map for the package and its dependencies. */
function importMap(): string {
  const require = createRequire(path.join(PACKAGE, "package.json"));
  const imports: Record<string, string> = { "@holdfast/client/web": "/dist/esm/web.js" };
  for (const name of ["@bufbuild/protobuf", "@connectrpc/connect", "@connectrpc/connect-web"]) {
    const packageDir = path.join(PACKAGE, "node_modules", name);
    const { exports } = require(path.join(packageDir, "package.json")) as {
      exports: Record<string, { import?: string | { default: string } } | string>;
    };
    for (const [entry, target] of Object.entries(exports)) {
      if (typeof target === "string" || target.import === undefined) continue;
      const file = typeof target.import === "string" ? target.import : target.import.default;
      imports[path.posix.join(name, entry)] = path.posix.join("/node_modules", name, file);
    }
  }
  for (const name of ["sha2", "utils"])
    imports[`@noble/hashes/${name}.js`] = `/node_modules/@noble/hashes/${name}.js`;
  imports["cockatiel"] = "/node_modules/cockatiel/dist/index.js";
  return JSON.stringify({ imports });
}

const page = (url: string): string => `<!doctype html>
<script type="importmap">${importMap()}</script>
<script type="module">
  import * as holdfast from "@holdfast/client/web";
  performance.setResourceTimingBufferSize(100_000); // the modules fill the default buffer
  globalThis.holdfast = holdfast;
  globalThis.client = holdfast.createClient({ endpoints: "${url}", ...${JSON.stringify(PATIENT)} });
  globalThis.ready = true;
</script>`;

/** Serves the test page and the JavaScript modules. */
const staticServer = http.createServer((req, res) => {
  const url = req.url ?? "/";
  if (url === "/") {
    res.setHeader("Content-Type", "text/html").end(page(server.url));
    return;
  }
  // Cockatiel's imports omit the file extension.
  const file = [url, `${url}.js`, `${url}/index.js`]
    .map((name) => path.join(PACKAGE, name))
    .find((name) => name.endsWith(".js") && existsSync(name));
  if (file === undefined) res.writeHead(404).end();
  else res.setHeader("Content-Type", "text/javascript").end(readFileSync(file));
});

let server: Server;
let browser: Browser;

before(async () => {
  await new Promise<void>((resolve) => staticServer.listen(0, "127.0.0.1", resolve));
  const origin = `http://127.0.0.1:${(staticServer.address() as { port: number }).port}`;
  server = await Server.start(1, { allowOrigin: origin });
  browser = new Browser();
  await browser.open(`${origin}/`);
});

after(async () => {
  staticServer.closeAllConnections();
  staticServer.close();
  await server.stop();
  await browser.close();
});

test("a page can acquire, wait for and lose a lock", async () => {
  await using node = connectTo(server);
  assert.equal(
    await browser.eval(`(async () => {
      globalThis.handle = await client.lock("web/a").acquire({ metadata: "page" });
      return typeof handle.token;
    })()`),
    "bigint",
  );
  assert.equal(await node.lock("web/a").tryAcquire(), undefined);

  const [holder] = (await node.getLock("web/a")).holders;
  assert.equal(holder?.metadata, "page");

  // A waiting acquire resolves when the lock is granted.
  const blocker = await node.lock("web/b").acquire();
  await browser.eval(`void (globalThis.wait = client.lock("web/b").acquire())`);
  await eventually(async () => (await node.getLock("web/b")).waitersTotal === 1);
  await blocker.release();
  assert.equal(await browser.eval("wait.then((h) => h.release()).then(() => 'woken')"), "woken");

  // A loss aborts the signal.
  await browser.eval(`void (globalThis.lost = new Promise((resolve) => {
    handle.signal.addEventListener("abort", () => resolve(handle.signal.reason.lostReason));
  }))`);
  await node.admin.revokeGrant(`${holder.grant.id}-${holder.sessionId}`);
  assert.equal(await browser.eval("lost"), "revoked");
});

test("a page renews its session", async () => {
  const open = `holdfast.createClient({ endpoints: "${server.url}", ttlMs: 3000, callTimeoutMs: ${HANG_MS} })`;
  await browser.eval(`void (globalThis.renewing = ${open})`);
  // A session that has expired on a stalled machine is replaced.
  const renewed = `renewing.sessionId().then(() =>
    performance.getEntriesByType("resource").some((call) => call.name.endsWith("/RenewSession") && call.responseStatus === 200))`;
  await eventually(async () => (await browser.eval(renewed)) === true);
  await browser.eval("renewing.close()");
});

test("a page reuses a cached lock, and gives it up in the middle of a loop of hits", async () => {
  await using node = connectTo(server);
  await browser.eval(`void (globalThis.loop = (async () => {
    await using cached = holdfast.createClient({ endpoints: "${server.url}", ...${JSON.stringify(PATIENT)} });
    const lock = cached.lock("web/cached", { cached: true });
    for (let last; !globalThis.stopped; ) {
      const token = await lock.using((h) => h.token);
      if (token === last) globalThis.reused = String(token);
      last = token;
    }
  })())`);
  await eventually(async () => (await browser.eval("globalThis.reused")) !== undefined);
  const [reused, token] = await node.lock("web/cached").using(async (h) => [await browser.eval("reused"), h.token] as const);
  assert.ok(BigInt(String(reused)) < token, `the page reused token ${String(reused)} while ${token} was held`);
  await browser.eval("globalThis.stopped = true, loop");
});

test("explicit owners are reentrant, and concurrent operations are batched", async () => {
  const [same, calls] = (await browser.eval(`(async () => {
    const owner = client.owner();
    const first = await owner.lock("web/c").acquire();
    const again = await client.lock("web/c").acquire({ owner });
    const same = first.token === again.token;
    await Promise.all([first.release(), again.release()]);
    const before = performance.getEntriesByType("resource").length;
    await Promise.all(Array.from({ length: 64 }, (_, i) =>
      client.lock("web/many/" + i).using((h) => h.check())));
    const calls = performance.getEntriesByType("resource").length - before;
    return [same, calls];
  })()`)) as [boolean, number];
  assert.ok(same);
  assert.ok(calls > 0 && calls < 32, `${calls} calls`);
});

test("HF-11.5: children of an explicit parent exclude each other", async () => {
  const count = await browser.eval(`client.lock("web/job").using(async (parent) => {
    let n = 0;
    await Promise.all(Array.from({ length: 10 }, () => client.lock("web/job").using({ parent }, async () => {
      const seen = n;
      await new Promise((resolve) => setTimeout(resolve, 5));
      n = seen + 1;
    })));
    return n;
  })`);
  assert.equal(count, 10);
});

test("a page uses a pool, an election, a borrowed grant and a group", async () => {
  const results = await browser.eval(`(async () => {
    const item = await client.pool("web/pool", ["red"]).using((item) => item);
    const election = client.election("web/boss");
    const value = await election.lead("a", () => election.proclaim("b").then(() => election.leader()).then((l) => l.value));
    const { ref, token } = await client.acquireDetached("web/deploy", { ttlMs: ${PATIENT.ttlMs} });
    const entered = await client.under(ref, (parent) => client.lock("web/deploy").using({ parent }, (h) => h.token === token));
    const stop = new AbortController();
    const owned = [];
    await client.group("web/group", 2).run({ signal: stop.signal }, (partition) => owned.push(partition) === 2 && stop.abort());
    return [item, value, entered, owned.sort()];
  })()`);
  assert.deepEqual(results, ["red", "b", true, [0, 1]]);
});

test("HF-1.5: a page escapes and hashes a name synchronously", async () => {
  assert.equal(await browser.eval(`holdfast.escapeSegment("/".repeat(100)) + ""`), escapeSegment("/".repeat(100)));
});

for (const [title, { expected }] of Object.entries(CASES)) {
  test(`LockManager agrees with navigator.locks: ${title}`, async () => {
    const results = await browser.eval(`(async (title) => {
      const { LockManager } = await import("/dist/esm/web_locks.js");
      const { run } = (await import("/build/test/support/web_locks_cases.js")).CASES[title];
      return { native: await run(navigator.locks, title), holdfast: await run(new LockManager(client), title) };
    })(${JSON.stringify(title)})`);
    assert.deepEqual(results, { native: expected, holdfast: expected });
  });
}

test("closing the client waits for the page's work", async () => {
  await using node = connectTo(server);
  await browser.eval(`(async () => {
    const handle = await client.lock("web/d").acquire();
    const closed = client.close({ timeoutMs: Infinity });
    await new Promise((resolve) => setTimeout(resolve, 20));
    handle.check();
    await Promise.all([handle.release(), closed]);
  })()`);
  assert.equal((await node.getLock("web/d")).holdersTotal, 0);
  assert.equal(await browser.eval(`client.lock("web/d").acquire().catch((e) => e.reason)`), "CLOSED");
});
