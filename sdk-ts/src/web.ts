/**
 * The Holdfast client for browsers, built on `fetch`.
 *
 * Browsers have no async context, so there is no reentrant lock, and a nested acquire needs `{ parent: handle }`
 * (HF-11.5). They also throttle timers in hidden tabs to as little as once a minute, which delays renewals. Hold
 * locks in a worker, or use a TTL of several minutes.
 *
 * @module
 */
import type { Client } from "./api/client.js";
import type { ClientOptions } from "./api/options.js";
import { createWebClient } from "./api/web_client.js";

export * from "./public.js";
export type { Client } from "./api/client.js";

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: ClientOptions): Client {
  return createWebClient(options);
}
