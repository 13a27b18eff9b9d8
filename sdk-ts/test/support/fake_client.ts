/** Clients on the virtual clock whose nodes are supplied by the test. */
import type { TestContext } from "node:test";

import { create, toBinary } from "@bufbuild/protobuf";
import { Code, ConnectError, type ConnectRouter, createRouterTransport } from "@connectrpc/connect";

import type { NodeClient } from "../../src/api/client.js";
import { createNodeClient } from "../../src/api/node_client.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import type { ClientOptions } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import type { Platform } from "../../src/platform/platform.js";
import { type ScriptedCall, scriptedPlatform } from "../../src/scripted/network.js";
import { time } from "./virtual_time.js";

/** Registers the RPC handlers of a node. */
type Routes = (router: ConnectRouter, baseUrl: string) => void;

/** Returns a platform on the virtual clock, whose nodes answer with Connect handlers. */
export function routedPlatform(routes: Routes): Platform {
  const scripted = scriptedPlatform(nodePlatform(), time, () => undefined);
  const connect: Platform["connect"] = (baseUrl) => {
    const transport = createRouterTransport((router) => routes(router, baseUrl));
    return { ...scripted.connect(baseUrl), transport: () => transport };
  };
  return { ...scripted, connect };
}

function newClient(t: TestContext, platform: Platform, options: Partial<ClientOptions>): NodeClient {
  const client = createNodeClient({ endpoints: "one:1", authToken: "", ...options }, () => platform);
  t.after(() => client.close({ release: true }));
  return client;
}

export function fakeClient(t: TestContext, routes: Routes, options: Partial<ClientOptions> = {}): NodeClient {
  return newClient(t, routedPlatform(routes), options);
}

/** Like `fakeClient`, on the scripted network, where a call can also fail to reach its node. */
export function scriptedClient(t: TestContext, onCall: (call: ScriptedCall) => void, options: Partial<ClientOptions> = {}): NodeClient {
  return newClient(t, scriptedPlatform(nodePlatform(), time, onCall), options);
}

export function rejection(reason: ErrorReason, retryAfterSeconds = 0n): ConnectError {
  const error = new ConnectError("no", Code.Unavailable);
  const detail = create(ErrorSchema, { reason, message: "no", retryAfter: { seconds: retryAfterSeconds } });
  error.details.push({ type: ErrorSchema.typeName, value: toBinary(ErrorSchema, detail) });
  return error;
}
