/** The transport of `Execute` must report every response and failure as Connect's own transport does. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as http from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";

import { create, toBinary } from "@bufbuild/protobuf";
import { createClient, type Transport } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-node";

import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { ExecuteResponseSchema, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { unaryTransport } from "../../src/platform/node_unary.js";
import { callError, mayHaveApplied } from "../../src/transport/call_error.js";
import { refusingAddress } from "../support/ports.js";

const MAX_BYTES = 1000;
const [PROTO, JSON_TYPE] = ["application/proto", "application/json"];
const MESSAGE = toBinary(ExecuteResponseSchema, create(ExecuteResponseSchema, { cluster: { clusterId: "c" } }));
const DETAIL = Buffer.from(toBinary(ErrorSchema, create(ErrorSchema, { reason: ErrorReason.NOT_LEADER })));

async function listen(t: TestContext, handler: http.RequestListener): Promise<{ baseUrl: string; agent: http.Agent }> {
  const server = http.createServer((request, response) => request.resume().on("end", () => handler(request, response)));
  const agent = new http.Agent({ keepAlive: true });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    agent.destroy();
    server.close();
  });
  return { baseUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}/locks`, agent };
}

/** Returns the response's cluster ID, or what the retry logic learns from the failure. */
function execute(transport: Transport, sessionId = 1n): Promise<string | undefined> {
  return createClient(LockService, transport)
    .execute({ sessionId })
    .then(
      (response) => response.cluster?.clusterId,
      (e: unknown) => {
        const error = callError(e, "");
        return `${error.reason} network=${error.networkFailure} permanent=${error.permanent} applied=${mayHaveApplied(error)}`;
      },
    );
}

const reply =
  (status: number, type: string, body: string | Uint8Array): http.RequestListener =>
  (_, response) =>
    void response.writeHead(status, { "content-type": type }).end(body);

const details = [{ type: ErrorSchema.typeName, value: DETAIL.toString("base64") }];
const CASES: Record<string, [string, http.RequestListener]> = {
  "a message": ["c", reply(200, PROTO, MESSAGE)],
  "a message in two parts": [
    "c",
    (_, response) => {
      response.writeHead(200, { "content-type": PROTO }).write(MESSAGE.subarray(0, 2), () => response.end(MESSAGE.subarray(2)));
    },
  ],
  "an error with a detail": ["NOT_LEADER", reply(503, JSON_TYPE, JSON.stringify({ code: "unavailable", details }))],
  "a proxy's JSON": ["RATE_LIMITED", reply(429, JSON_TYPE, '{"code":"resource_exhausted"}')],
  "a proxy's error page": ["UNAVAILABLE", reply(502, "text/html", "<html>")],
  "a proxy's rejection": ["PERMISSION_DENIED", reply(403, "text/plain", "no")],
  "an unknown path": ["INTERNAL", reply(404, "text/plain", "no")],
  "a login page": ["INTERNAL", reply(200, "text/html", "")],
  "a corrupt message": ["INTERNAL", reply(200, PROTO, Uint8Array.of(0x0a, 0x7f))],
  "an oversized message": ["RATE_LIMITED", reply(200, PROTO, new Uint8Array(MAX_BYTES + 1))],
  "a closed connection": ["UNAVAILABLE", (request) => void request.socket.destroy()],
  "a truncated response": [
    "UNAVAILABLE",
    (request, response) => {
      response.writeHead(200, { "content-type": PROTO, "content-length": 100 }).write(MESSAGE, () => request.socket.destroy());
    },
  ],
};

for (const [name, [expected, handler]] of Object.entries(CASES)) {
  test(`${name} is reported as by Connect`, async (t) => {
    const { baseUrl, agent } = await listen(t, handler);
    const reference = createConnectTransport({ baseUrl, httpVersion: "1.1", nodeOptions: { agent }, readMaxBytes: MAX_BYTES });
    const actual = await execute(unaryTransport(baseUrl, agent, MAX_BYTES));
    assert.equal(actual, await execute(reference));
    assert.equal(actual?.split(" ")[0], expected);
  });
}

test("HF-11.7: a refused connection and an invalid request cannot have taken effect", async (t) => {
  const transport = unaryTransport(`http://${await refusingAddress(t)}`, new http.Agent(), MAX_BYTES);
  assert.match((await execute(transport)) ?? "", /^UNAVAILABLE network=true .* applied=false$/);
  assert.match((await execute(transport, -1n)) ?? "", /^INVALID_ARGUMENT .* applied=false$/);
});

test("requests carry the prefix and the headers, and share a connection", async (t) => {
  const requests: http.IncomingMessage[] = [];
  const { baseUrl, agent } = await listen(t, (request, response) => {
    requests.push(request);
    reply(200, PROTO, MESSAGE)(request, response);
  });
  const client = createClient(LockService, unaryTransport(baseUrl, agent, MAX_BYTES));
  for (let i = 0; i < 2; i++) await client.execute({}, { headers: { authorization: "Bearer t" } });
  const [first, second] = requests;
  assert.deepEqual([first?.url, first?.headers.authorization], ["/locks/holdfast.v1.LockService/Execute", "Bearer t"]);
  assert.equal(first?.socket, second?.socket);
});

test("an abort fails the call and closes its connection", async (t) => {
  const controller = new AbortController();
  const closed: Promise<unknown>[] = [];
  const { baseUrl, agent } = await listen(t, (_, response) => {
    closed.push(once(response, "close"));
    controller.abort();
  });
  const client = createClient(LockService, unaryTransport(baseUrl, agent, MAX_BYTES));
  for (let i = 0; i < 2; i++) await assert.rejects(client.execute({}, { signal: controller.signal }), /canceled/);
  await Promise.all(closed);
  assert.equal(closed.length, 1);
});
