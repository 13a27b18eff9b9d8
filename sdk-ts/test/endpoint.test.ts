/** What answers at an endpoint need not be Holdfast. */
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

test("a client without endpoints is refused, also where no compiler asks for them", () => {
  const none = { reason: "INVALID_ARGUMENT", message: "endpoints: none given" };
  assert.throws(() => createClient({ endpoints: [] }), none);
  assert.throws(() => createClient({} as { endpoints: string }), none);
});

test("an endpoint where nobody listens is told, and that it refused", async () => {
  const client = createClient({ endpoints: "127.0.0.1:9", callTimeoutMs: 2000 });
  await assert.rejects(client.lock("a").acquire(), {
    reason: "UNAVAILABLE",
    message: "open session: no answer in time: http://127.0.0.1:9: connect ECONNREFUSED 127.0.0.1:9",
  });
  await client.close();
});

test("a server that speaks only HTTP/1.1 fails the call, and does not end the process", async () => {
  const server = http.createServer((_, answer) => void answer.writeHead(404).end());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const client = createClient({ endpoints: `127.0.0.1:${port}`, callTimeoutMs: 500 });
  await assert.rejects(client.lock("a").acquire(), (e) => HoldfastError.is(e, "UNAVAILABLE"));
  await client.close();
  server.close();
});

test("connections that have ended leave nothing behind that Node would warn of", async (t) => {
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
  test(`a connection with TLS tells whom it wants, and holds nothing back: ${via}`, async (t) => {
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

describe("a connection with HTTP/2", { timeout: 10_000 }, () => {
  /** A wire to a server, with timers that are in the test's hand. */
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

  /** A wire that has been used, and then not for so long. */
  async function idled(t: TestContext, ms: number, server = node()): Promise<Wire> {
    const wire = await wired(t, server);
    await read(wire);
    await settle();
    t.mock.timers.tick(ms);
    return wire;
  }

  // The library pings a connection that has idled before it uses it.
  test("serves who calls every 30 s", async (t) => {
    const wire = await idled(t, 29_999);
    const connected = wire.connected("data");
    t.mock.timers.tick(1);
    assert.equal(await connected, "idle");
  });

  test("HF-11.9: that is closed during that ping is not made anew", async (t) => {
    const wire = await idled(t, 20_000);
    const dials = t.mock.method(Socket.prototype, "connect");
    const connected = wire.connected("data");
    wire.close();
    assert.deepEqual([await connected, dials.mock.callCount()], ["error", 0]);
  });

  test("that a proxy ends during that ping, without a word, is made anew", async (t) => {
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

  test("is given up if its handshake stalls", async (t) => {
    const server = createServer();
    const wire = await wired(t, server, "https");
    const refused = assert.rejects(read(wire), /no connection within 12 s/);
    const [socket] = (await once(server, "connection")) as [Socket];
    t.mock.timers.tick(12_000);
    await Promise.all([refused, once(socket.resume(), "close")]);
  });
});
