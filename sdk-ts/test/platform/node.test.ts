/** The Node platform: connections to unreachable or misbehaving peers, and async context. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import { type AddressInfo, connect, createServer, type Server, Socket } from "node:net";
import { pipeline } from "node:stream";
import { describe, test, type TestContext } from "node:test";
import * as tls from "node:tls";

import { type ConnectRouter, createClient as connectClient } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { createClient, HoldfastError } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import type { ConnectionPool } from "../../src/platform/platform.js";
import { settle } from "../support/session_fixture.js";
import "../support/mock_timers.js";

test("createClient rejects empty or missing endpoints", () => {
  const expected = { reason: "INVALID_ARGUMENT", message: "endpoints: at least one is required" };
  assert.throws(() => createClient({ endpoints: [] }), expected);
  assert.throws(() => createClient({} as { endpoints: string }), expected);
});

test("a refused connection is reported with its endpoint and cause", async () => {
  const client = createClient({ endpoints: "127.0.0.1:9", callTimeoutMs: 2000 });
  await assert.rejects(client.lock("a").acquire(), {
    reason: "UNAVAILABLE",
    message: "open session: timed out: http://127.0.0.1:9: connect ECONNREFUSED 127.0.0.1:9",
  });
  await client.close();
});

test("an HTTP/1.1-only server fails the call without crashing the process", async () => {
  const server = http.createServer((_, response) => void response.writeHead(404).end());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const client = createClient({ endpoints: `127.0.0.1:${port}`, callTimeoutMs: 500 });
  await assert.rejects(client.lock("a").acquire(), (e) => HoldfastError.is(e, "UNAVAILABLE"));
  await client.close();
  server.close();
});

test("closed connections do not trigger leak warnings", async (t) => {
  const warned = t.mock.method(process, "emitWarning", () => undefined);
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const pool = nodePlatform().connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  for (let i = 0; i < 30; i++) {
    await assert.rejects(connectClient(LockService, pool.transport("data")).getLock({}));
  }
  pool.close();
  server.close();
  assert.equal(warned.mock.callCount(), 0);
});

for (const channel of ["batch", "data"] as const) {
  test(`a TLS connection on the ${channel} channel sends SNI and sets TCP_NODELAY`, async (t) => {
    const setNoDelay = t.mock.method(tls.TLSSocket.prototype, "setNoDelay");
    const names: string[] = [];
    const server = tls.createServer({
      SNICallback: (name, callback) => {
        names.push(name);
        callback(new Error("no certificate"));
      },
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const pool = nodePlatform().connect(`https://localhost:${(server.address() as AddressInfo).port}`);
    await assert.rejects(connectClient(LockService, pool.transport(channel)).execute({}));
    pool.close();
    server.close();
    assert.deepEqual(names, ["localhost"]);
    assert.equal(setNoDelay.mock.callCount(), 1);
  });
}

describe("an HTTP/2 connection", { timeout: 10_000 }, () => {
  /** Starts the server, enables mock timers and returns a pool for the server's address. */
  async function connectPool(t: TestContext, server: Server, scheme = "http"): Promise<ConnectionPool> {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const pool = nodePlatform().connect(`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`);
    t.after(() => {
      pool.close();
      server.close();
    });
    return pool;
  }

  const read = (pool: ConnectionPool): Promise<unknown> =>
    connectClient(LockService, pool.transport("data")).getLock({});

  const routes = (router: ConnectRouter): unknown => router.service(LockService, { getLock: () => ({}) });
  const createNode = (): Server => http2.createServer(connectNodeAdapter({ routes }));

  /** Returns a pool that has made one call and then been idle for `ms`. */
  async function idlePool(t: TestContext, ms: number, server = createNode()): Promise<ConnectionPool> {
    const pool = await connectPool(t, server);
    await read(pool);
    await settle();
    t.mock.timers.tick(ms);
    return pool;
  }

  // Connect pings an idle connection before reusing it.
  test("stays usable with 30 s between calls", async (t) => {
    const pool = await idlePool(t, 29_999);
    const connected = pool.connected("data");
    t.mock.timers.tick(1);
    assert.equal(await connected, "idle");
  });

  test("HF-11.9: is not redialled if the pool closes during a ping", async (t) => {
    const pool = await idlePool(t, 20_000);
    const dials = t.mock.method(Socket.prototype, "connect");
    const connected = pool.connected("data");
    pool.close();
    assert.deepEqual([await connected, dials.mock.callCount()], ["error", 0]);
  });

  test("is redialled if a proxy closes it during a ping", async (t) => {
    const sockets: Socket[] = [];
    const server = createNode();
    const proxy = createServer((socket) => {
      sockets.push(socket);
      const upstream = connect((server.address() as AddressInfo).port, "127.0.0.1");
      pipeline(socket, upstream, socket, () => undefined);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const pool = await idlePool(t, 20_000, proxy);
    sockets[0]!.unpipe().end().resume();
    await read(pool);
    assert.equal(sockets.length, 2);
  });

  test("times out if the TLS handshake stalls", async (t) => {
    const server = createServer();
    const pool = await connectPool(t, server, "https");
    const rejected = assert.rejects(read(pool), /connect timed out after 12 s/);
    const [socket] = (await once(server, "connection")) as [Socket];
    t.mock.timers.tick(12_000);
    await Promise.all([rejected, once(socket.resume(), "close")]);
  });
});

test("each client has an independent async context", async () => {
  const [a, b] = [nodePlatform().createContext<string>(), nodePlatform().createContext<string>()];
  await a.run("a", () =>
    b.run("b", async () => {
      await Promise.resolve();
      assert.deepEqual([a.get(), b.get()], ["a", "b"]);
      assert.deepEqual(
        a.run(undefined, () => [a.get(), b.get()]),
        [undefined, "b"],
      );
    }),
  );
  assert.deepEqual([a.get(), b.get()], [undefined, undefined]);
});
