/**
 * The Holdfast client for browsers, built on `fetch`.
 *
 * Browsers have no async context, so there is no reentrant lock, and a nested acquire needs `{ parent: handle }`
 * (HF-11.5). They also throttle timers in hidden tabs to as little as once a minute, which delays renewals. Hold
 * locks in a worker, or use a TTL of several minutes.
 *
 * @module
 */
import { Client } from "./api/client.js";
import { Core } from "./api/core.js";
import { type ClientOptions, resolveConfig } from "./api/options.js";
import * as schemas from "./api/schemas.js";
import { webPlatform } from "./platform/browser.js";
import { Credentials } from "./transport/credentials.js";
import { tokenSource } from "./transport/token_source.js";
import { checkOptions } from "./validate.js";

export * from "./public.js";
export type { Client } from "./api/client.js";

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: ClientOptions): Client {
  const { authToken, insecureAuth } = checkOptions(options, schemas.CLIENT);
  const credentials = new Credentials(tokenSource("authToken", authToken), insecureAuth);
  return new Client(new Core(resolveConfig(options), webPlatform(), credentials));
}
