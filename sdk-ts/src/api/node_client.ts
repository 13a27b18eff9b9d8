/** Assembles the client for Node. */
import { nodePlatform, type TlsOptions } from "../platform/node.js";
import { Credentials } from "../transport/credentials.js";
import { loadTls, loadToken } from "../transport/node_credentials.js";
import { BOOLEAN, checkOptions, OBJECT, oneOf, type Rule, type Schema, STRING } from "../validate.js";
import { NodeClient } from "./client.js";
import { Core } from "./core.js";
import { type ClientOptions, resolveConfig } from "./options.js";
import * as schemas from "./schemas.js";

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

/** Implements `createClient`. Tests replace the platform. */
export function createNodeClient(options: NodeClientOptions, newPlatform = nodePlatform): NodeClient {
  checkOptions(options, { ...schemas.CLIENT, tls: OBJECT, authTokenFile: STRING });
  const fromEnv = process.env["HOLDFAST_TRUSTED_HOSTS"]?.match(/[^\s,]+/g) ?? [];
  const config = { ...resolveConfig(options), ...(!options.trustedHosts?.length && { trustedHosts: fromEnv }) };
  const tls = loadTls(options.tls && checkOptions(options.tls, TLS, "tls."), config.endpoints);
  const credentials = new Credentials(loadToken(options.authToken, options.authTokenFile), options.insecureAuth, tls);
  return new NodeClient(new Core(config, newPlatform(tls), credentials));
}
