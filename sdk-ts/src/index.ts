/**
 * The Node client for Holdfast, a distributed lock service. Start with {@link createClient}.
 *
 * See also `@holdfast/client/web` for browsers, `@holdfast/client/fence` for fencing token checks,
 * and `@holdfast/client/otel` for OpenTelemetry.
 *
 * @module
 */
import { NodeClient } from "./api/client.js";
import { Core } from "./api/core.js";
import { type ClientOptions, resolveConfig } from "./api/options.js";
import * as schemas from "./api/schemas.js";
import { nodePlatform, type TlsOptions } from "./platform/node.js";
import { Credentials } from "./transport/credentials.js";
import { loadTls, loadToken } from "./transport/node_credentials.js";
import { BOOLEAN, checkOptions, OBJECT, oneOf, type Rule, type Schema, STRING } from "./validate.js";

export * from "./public.js";
export type { NodeClient as Client } from "./api/client.js";
export type { TlsOptions } from "./platform/node.js";

/** Client options, including those that only Node supports. */
export interface NodeClientOptions extends ClientOptions {
  /**
   * The CA bundle and client certificate. If it is set, every endpoint must start with `https://` (HF-11.11).
   * Default: `HOLDFAST_CACERT`, `HOLDFAST_CERT` and `HOLDFAST_KEY`, or else Node's root certificates.
   */
  tls?: TlsOptions | undefined;
  /**
   * A file that contains the token and may be replaced at any time, such as a Kubernetes projected token
   * (HF-11.14). Default: `HOLDFAST_AUTH_TOKEN_FILE`. Either token option overrides both variables.
   */
  authTokenFile?: string | undefined;
}

const PEM: Rule = {
  expected: "a PEM string, a Buffer or an array of them",
  accepts: (v) => typeof v === "string" || ArrayBuffer.isView(v) || Array.isArray(v),
};

const TLS: Schema<TlsOptions> = {
  ca: PEM,
  cert: PEM,
  key: PEM,
  caFile: STRING,
  certFile: STRING,
  keyFile: STRING,
  passphrase: STRING,
  servername: STRING,
  minVersion: oneOf("TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1"),
  rejectUnauthorized: BOOLEAN,
};

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: NodeClientOptions): NodeClient {
  checkOptions(options, { ...schemas.CLIENT, tls: OBJECT, authTokenFile: STRING });
  const fromEnv = process.env["HOLDFAST_TRUSTED_HOSTS"]?.match(/[^\s,]+/g) ?? [];
  const config = { ...resolveConfig(options), ...(!options.trustedHosts?.length && { trustedHosts: fromEnv }) };
  const tls = loadTls(options.tls && checkOptions(options.tls, TLS, "tls."), config.endpoints);
  const credentials = new Credentials(loadToken(options.authToken, options.authTokenFile), options.insecureAuth, tls);
  return new NodeClient(new Core(config, nodePlatform(tls), credentials));
}
