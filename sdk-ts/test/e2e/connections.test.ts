/** What the clients send over real connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http from "node:http";
import * as http2 from "node:http2";
import * as net from "node:net";
import { pipeline } from "node:stream";
import { after, before, test } from "node:test";

import { create, toBinary } from "@bufbuild/protobuf";

import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { createClient } from "../../src/index.js";
import { VirtualTime } from "../../src/scripted/virtual_time.js";
import * as web from "../../src/web.js";
import { connectTo, PATIENT, Server, uniqueName } from "../support/server.js";

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

test("an idle client has one connection, and batches and reads open their own", async (t) => {
  t.after(new VirtualTime().install()); // an attempt that timed out would open another connection
  await using client = connectTo(server);
  const prefaces: string[] = []; // the first three bytes of each connection
  const batchAnswered = Promise.withResolvers<Buffer>();
  const proxy = net.createServer((from) => {
    const to = net.connect(Number(new URL(server.url).port), "127.0.0.1");
    from.once("data", (first) => {
      const preface = first.toString("latin1", 0, 3);
      prefaces.push(preface);
      if (preface === "POS") to.once("data", batchAnswered.resolve);
    });
    pipeline(from, to, from, () => undefined);
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  t.after(() => proxy.close());
  const { port } = proxy.address() as net.AddressInfo;
  await using proxied = createClient({ endpoints: `127.0.0.1:${port}`, followLeader: false, ...PATIENT });
  await proxied.sessionId();
  assert.deepEqual(prefaces, ["PRI"]); // HTTP/2

  const n = uniqueName();
  const held = await client.lock(n).acquire();
  const wait = proxied.lock(n).acquire();
  await batchAnswered.promise; // a grant that overtook this response would put the release in a second batch
  await held.release();
  await (await wait).release(); // the grant arrives as an event on the first connection
  assert.deepEqual(prefaces, ["PRI", "POS"]);

  await Promise.all(Array.from({ length: 100 }, () => proxied.lock(uniqueName()).using(() => undefined)));
  const batches = prefaces.slice(1);
  assert.ok(batches.length <= 2 && batches.every((preface) => preface === "POS"), prefaces.join());
  await proxied.getLock(n);
  assert.deepEqual(prefaces.slice(1 + batches.length), ["PRI"]);
});

test("HF-11.34: both clients send every call through a path prefix", async (t) => {
  const paths: string[] = [];
  const forward = (
    req: http.IncomingMessage | http2.Http2ServerRequest,
    res: http.ServerResponse | http2.Http2ServerResponse,
  ): void => {
    paths.push(req.url!);
    const headers = { "content-type": req.headers["content-type"]!, "connect-protocol-version": "1" };
    const upstream = http.request(server.url + req.url!.replace(/^\/a\/b/, ""), { method: "POST", headers }, (reply) => {
      res.statusCode = reply.statusCode!;
      res.setHeader("content-type", reply.headers["content-type"]!);
      pipeline(reply, res, () => undefined);
    });
    pipeline(req, upstream, () => undefined);
  };
  const backends = [http.createServer(forward), http2.createServer(forward)];
  const port = (s: net.Server): number => (s.address() as net.AddressInfo).port;
  const proxy = net.createServer((from) => {
    from.once("data", (first) => {
      const to = net.connect(port(backends[Number(first.toString("latin1", 0, 3) === "PRI")]!), "127.0.0.1");
      to.write(first);
      pipeline(from, to, from, () => undefined);
    });
  });
  for (const s of [proxy, ...backends]) {
    await new Promise<void>((resolve) => s.unref().listen(0, "127.0.0.1", resolve));
    t.after(() => s.close());
  }
  for (const newClient of [createClient, web.createClient]) {
    const prefixed = newClient({ endpoints: `127.0.0.1:${port(proxy)}/a/b/`, followLeader: false, ...PATIENT });
    await prefixed.lock(uniqueName()).using((h) => prefixed.getLock(h.name));
    await prefixed.close();
    const seen = paths.splice(0);
    assert.deepEqual(seen.filter((path) => !path.startsWith("/a/b/holdfast.v1.")), []);
    for (const method of ["OpenSession", "Execute", "GetLock", "CloseSession"]) {
      assert.ok(seen.some((path) => path.endsWith(`/${method}`)), method);
    }
  }
});

test("the token follows neither a redirect nor a plaintext leader hint", async (t) => {
  const requests: string[] = [];
  const server = http.createServer(({ url, headers, socket }, response) => {
    const count = requests.push(`${headers.host}${url} ${headers.authorization}`);
    const hint = create(ErrorSchema, { reason: ErrorReason.NOT_LEADER, leader: `http://0.0.0.0:${socket.localPort}` });
    const details = [{ type: ErrorSchema.typeName, value: Buffer.from(toBinary(ErrorSchema, hint)).toString("base64") }];
    if (count === 1) response.writeHead(307, { location: "/elsewhere" }).end("{}");
    else if (count === 2) response.writeHead(503).end(JSON.stringify({ code: "unavailable", details }));
    else response.writeHead(200, { "content-type": "application/proto" }).end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const host = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  const client = web.createClient({ endpoints: host, authToken: "s3cret", ...PATIENT });
  t.after(() => client.close({ release: true }));
  await client.getLock("a");
  assert.deepEqual(requests, Array(3).fill(`${host}/holdfast.v1.LockService/GetLock Bearer s3cret`));
});
