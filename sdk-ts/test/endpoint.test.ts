/** What answers at an endpoint need not be Holdfast. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import * as tls from "node:tls";

import { createClient as connectClient } from "@connectrpc/connect";

import { LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { createClient, HoldfastError } from "../src/index.js";
import { nodePlatform } from "../src/node.js";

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
