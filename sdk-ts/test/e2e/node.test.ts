/** The Node platform: connections to unreachable or misbehaving peers. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import { type AddressInfo, connect, createServer, type Server, Socket } from "node:net";
import { pipeline } from "node:stream";
import { describe, test, type TestContext } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import * as tls from "node:tls";

import { type ConnectRouter, createClient as connectClient } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { createClient, HoldfastError } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import type { ConnectionPool } from "../../src/platform/platform.js";
import { real } from "../../src/platform/timers.js";
import { callError } from "../../src/transport/call_error.js";
import { refusingAddress } from "../support/ports.js";

test("a refused connection is reported with its endpoint and cause", async (t) => {
  const address = await refusingAddress(t);
  const pool = nodePlatform().connect(`http://${address}`);
  t.after(() => pool.close());
  const e: unknown = await connectClient(LockService, pool.transport("control")).getLock({}).catch((e: unknown) => e);
  const { reason, message } = callError(e, "node");
  assert.deepEqual([reason, message], ["UNAVAILABLE", `node: connect ECONNREFUSED ${address}`]);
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

describe("an HTTP/2 connection", () => {
  /** Starts the server, enables mock timers and returns a pool for the server's address. */
  async function connectPool(t: TestContext, server: Server, scheme = "http"): Promise<ConnectionPool> {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    t.mock.method(real, "setTimeout", setTimeout); // the SDK otherwise ignores mock timers
    t.mock.method(real, "clearTimeout", clearTimeout);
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
    for (let i = 0; i < 8; i++) await turn(); // lets the call close its stream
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
