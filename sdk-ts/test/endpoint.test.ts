/** Node connection handling against unreachable and misbehaving peers. */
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

import { LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { createClient, HoldfastError } from "../src/index.js";
import { nodePlatform } from "../src/node.js";
import type { Wire } from "../src/platform.js";
import { settle } from "./fakes.js";

test("createClient rejects empty or missing endpoints", () => {
  const none = { reason: "INVALID_ARGUMENT", message: "endpoints: at least one is required" };
  assert.throws(() => createClient({ endpoints: [] }), none);
  assert.throws(() => createClient({} as { endpoints: string }), none);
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
  const server = http.createServer((_, answer) => void answer.writeHead(404).end());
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
  const wire = nodePlatform().connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  for (let i = 0; i < 30; i++) {
    await assert.rejects(connectClient(LockService, wire.transport("data")).getLock({}));
  }
  wire.close();
  server.close();
  assert.equal(warned.mock.callCount(), 0);
});

for (const via of ["batch", "data"] as const) {
  test(`a TLS connection on the ${via} channel sends SNI and sets TCP_NODELAY`, async (t) => {
    const prompt = t.mock.method(tls.TLSSocket.prototype, "setNoDelay");
    const names: string[] = [];
    const server = tls.createServer({
      SNICallback: (name, answer) => {
        names.push(name);
        answer(new Error("no certificate"));
      },
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const wire = nodePlatform().connect(`https://localhost:${(server.address() as AddressInfo).port}`);
    await assert.rejects(connectClient(LockService, wire.transport(via)).execute({}));
    wire.close();
    server.close();
    assert.deepEqual(names, ["localhost"]);
    assert.equal(prompt.mock.callCount(), 1);
  });
}

describe("an HTTP/2 connection", { timeout: 10_000 }, () => {
  /** Starts the server, enables mock timers and returns a pool for the server's address. */
  async function wired(t: TestContext, server: Server, scheme = "http"): Promise<Wire> {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const wire = nodePlatform().connect(`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`);
    t.after(() => {
      wire.close();
      server.close();
    });
    return wire;
  }

  const read = (wire: Wire): Promise<unknown> => connectClient(LockService, wire.transport("data")).getLock({});

  const routes = (router: ConnectRouter): unknown => router.service(LockService, { getLock: () => ({}) });
  const node = (): Server => http2.createServer(connectNodeAdapter({ routes }));

  /** Returns a pool that has made one call and then been idle for `ms`. */
  async function idled(t: TestContext, ms: number, server = node()): Promise<Wire> {
    const wire = await wired(t, server);
    await read(wire);
    await settle();
    t.mock.timers.tick(ms);
    return wire;
  }

  // Connect pings an idle connection before reusing it.
  test("stays usable with 30 s between calls", async (t) => {
    const wire = await idled(t, 29_999);
    const connected = wire.connected("data");
    t.mock.timers.tick(1);
    assert.equal(await connected, "idle");
  });

  test("HF-11.9: is not redialled if the pool closes during a ping", async (t) => {
    const wire = await idled(t, 20_000);
    const dials = t.mock.method(Socket.prototype, "connect");
    const connected = wire.connected("data");
    wire.close();
    assert.deepEqual([await connected, dials.mock.callCount()], ["error", 0]);
  });

  test("is redialled if a proxy closes it during a ping", async (t) => {
    const sockets: Socket[] = [];
    const server = node();
    const proxy = createServer((socket) => {
      sockets.push(socket);
      const behind = connect((server.address() as AddressInfo).port, "127.0.0.1");
      pipeline(socket, behind, socket, () => undefined);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const wire = await idled(t, 20_000, proxy);
    sockets[0]!.unpipe().end().resume();
    await read(wire);
    assert.equal(sockets.length, 2);
  });

  test("times out if the TLS handshake stalls", async (t) => {
    const server = createServer();
    const wire = await wired(t, server, "https");
    const refused = assert.rejects(read(wire), /connect timed out after 12 s/);
    const [socket] = (await once(server, "connection")) as [Socket];
    t.mock.timers.tick(12_000);
    await Promise.all([refused, once(socket.resume(), "close")]);
  });
});
