/** A client on the real clock whose RPC handlers are supplied by the test. */
import type { TestContext } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, type ConnectRouter, createRouterTransport } from "@connectrpc/connect";

import { Client } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { resolveConfig } from "../../src/api/options.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { nodePlatform } from "../../src/platform/node.js";

export function fakeClient(t: TestContext, routes: (router: ConnectRouter) => void, callTimeoutMs = 10_000): Client {
  const transport = createRouterTransport(routes);
  const connect = () => ({
    transport: () => transport,
    connected: () => Promise.resolve(),
    redial: () => undefined,
    close: () => undefined,
  });
  const client = new Client(
    new Core(resolveConfig({ endpoints: "one:1", callTimeoutMs }), { ...nodePlatform(), lookup: undefined, connect }),
  );
  t.after(() => client.close({ release: true }));
  return client;
}

export function rejection(reason: ErrorReason, retryAfterSeconds = 0n): ConnectError {
  return new ConnectError("no", Code.Unavailable, undefined, [
    { desc: ErrorSchema, value: create(ErrorSchema, { reason, message: "no", retryAfter: { seconds: retryAfterSeconds } }) },
  ]);
}
