/** Assembles the client for browsers. */
import { webPlatform } from "../platform/browser.js";
import { Credentials } from "../transport/credentials.js";
import { tokenSource } from "../transport/token_source.js";
import { checkOptions } from "../validate.js";
import { Client } from "./client.js";
import { Core } from "./core.js";
import { type ClientOptions, resolveConfig } from "./options.js";
import * as schemas from "./schemas.js";

/** Implements `createClient`. Tests replace the platform. */
export function createWebClient(options: ClientOptions, newPlatform = webPlatform): Client {
  const { authToken, insecureAuth } = checkOptions(options, schemas.CLIENT);
  const credentials = new Credentials(tokenSource("authToken", authToken), insecureAuth);
  return new Client(new Core(resolveConfig(options), newPlatform(), credentials));
}
