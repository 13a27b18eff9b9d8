/** Credentials from files and the environment, which only Node supports (HF-11.14, HF-11.15). */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext } from "node:tls";

import { HoldfastError, invalidArgument } from "../errors.js";
import type { TlsOptions } from "../platform/node.js";
import { real } from "../platform/timers.js";
import type { AuthTokenProvider } from "../types.js";
import { isLocalPlaintext } from "./credentials.js";
import { parseEndpoint } from "./endpoint.js";
import { parseToken, tokenSource, type TokenSource } from "./token_source.js";

const FILE_CHECK_INTERVAL_MS = 1000;

/** Matches an admin token, an API token, a JWT or a PEM-encoded private key. */
const SECRET = /hf[at]_[0-9a-f_]{64}|eyJ[\w-]+\.eyJ|PRIVATE KEY-----/;

type Watched<T> = (reload?: boolean) => T;

/** Reads a file that may have a byte order mark, in UTF-8 or UTF-16, as Windows editors and shells write it. */
function readText(path: string): string {
  const bytes = readFileSync(path);
  return new TextDecoder(bytes[0] === 0xff ? "utf-16le" : bytes[0] === 0xfe ? "utf-16be" : "utf-8").decode(bytes);
}

/**
 * Returns a function that yields the last valid value parsed from files. It compares contents, because
 * modification times are unreliable when a rotation swaps symbolic links. An absent path has empty contents.
 */
function watchFiles<T>(field: string, paths: (string | undefined)[], parse: (contents: string[]) => T): Watched<T> {
  if (paths.some((path) => SECRET.test(path ?? ""))) {
    // The error from opening it would reveal it.
    throw invalidArgument(field, "expected the path of a file, not the token or key itself");
  }
  const absolute = paths.map((path) => path && resolve(path));
  let checkedAt = 0;
  let contents: string[] = [];
  let value: T;
  const load = (): void => {
    checkedAt = real.monotonicNow();
    const current = absolute.map((path) => (path ? readText(path) : ""));
    if (current.some((text, i) => text !== contents[i])) [value, contents] = [parse(current), current];
  };
  try {
    load();
  } catch (e) {
    throw HoldfastError.is(e) ? e : invalidArgument(field, (e as Error).message, { cause: e });
  }
  return (reload) => {
    try {
      if (reload || real.monotonicNow() - checkedAt >= FILE_CHECK_INTERVAL_MS) load();
    } catch {
      // A rotation may be in progress.
    }
    return value;
  };
}

/** Returns the token source for the client's options or, without any, for the environment. */
export function loadToken(token?: string | AuthTokenProvider, path?: string): TokenSource | undefined {
  let [tokenName, pathName] = ["authToken", "authTokenFile"];
  if (token === undefined && path === undefined) {
    [tokenName, pathName] = ["HOLDFAST_AUTH_TOKEN", "HOLDFAST_AUTH_TOKEN_FILE"];
    [token, path] = [process.env[tokenName], process.env[pathName] || undefined];
  }
  if (path === undefined) return tokenSource(tokenName, token);
  if (token) throw invalidArgument(pathName, `cannot be combined with ${tokenName}`);
  return { cached: watchFiles(pathName, [path], ([text]) => parseToken(pathName, text)) };
}

/** Returns the TLS settings for the client's option or, without it, for the environment. */
export function loadTls(option: TlsOptions | undefined, endpoints: readonly string[]): Watched<TlsOptions> | undefined {
  const tls = option ?? tlsFromEnv(endpoints);
  if (tls === undefined) return undefined;
  const { caFile, certFile, keyFile, ...fixed } = tls;
  if (keyFile && !certFile) throw invalidArgument("tls", "a private key requires a client certificate");
  if ((caFile && fixed.ca) || (certFile && (fixed.cert ?? fixed.key))) {
    throw invalidArgument("tls", "pass either a file or its contents, not both");
  }
  if (!caFile && !certFile) return () => fixed;
  return watchFiles("tls", [caFile, certFile, keyFile || certFile], ([ca = "", cert = "", key = ""]) => {
    // Node would silently accept an empty file, or a key of another type than the certificate's.
    if (caFile) new X509Certificate(ca);
    const { passphrase } = fixed;
    if (certFile && !new X509Certificate(cert).checkPrivateKey(createPrivateKey({ key, passphrase }))) {
      throw new Error("the private key does not match the certificate");
    }
    const settings = { ...fixed, ...(caFile && { ca }), ...(certFile && { cert, key }) };
    createSecureContext(settings);
    return settings;
  });
}

function tlsFromEnv(endpoints: readonly string[]): TlsOptions | undefined {
  const { HOLDFAST_CACERT: caFile, HOLDFAST_CERT: certFile, HOLDFAST_KEY: keyFile } = process.env;
  if (!(caFile || certFile || keyFile) || endpoints.map(parseEndpoint).every(isLocalPlaintext)) return undefined;
  return { caFile, certFile, keyFile };
}
