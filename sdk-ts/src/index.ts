/**
 * The Node client for Holdfast, a distributed lock service. Start with {@link createClient}.
 *
 * See also `@holdfast/client/web` for browsers, `@holdfast/client/fence` for fencing token checks,
 * and `@holdfast/client/otel` for OpenTelemetry.
 *
 * @module
 */
import type { NodeClient } from "./api/client.js";
import { createNodeClient, type NodeClientOptions } from "./api/node_client.js";

export * from "./public.js";
export type { NodeClient as Client } from "./api/client.js";
export type { NodeClientOptions } from "./api/node_client.js";
export type { TlsOptions } from "./platform/node.js";

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: NodeClientOptions): NodeClient {
  return createNodeClient(options);
}
