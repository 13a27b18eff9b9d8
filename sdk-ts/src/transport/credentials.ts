/** A client's token and TLS files, and their refresh after a rejection (HF-11.14 to HF-11.16). */
import type { Transport as ConnectTransport } from "@connectrpc/connect";

import { HoldfastError, invalidArgument } from "../errors.js";
import { Deadline, raceAbort } from "../platform/abort.js";
import { real } from "../platform/timers.js";
import { Incarnation } from "./incarnation.js";
import type { CallPolicy } from "./policy.js";
import type { TokenSource } from "./token_source.js";

/** How long a call waits for a token callback. */
const MAX_TOKEN_WAIT_MS = 5000;
/** After this time, a blocking call is taken to have been accepted. */
const MIN_BLOCKED_MS = 1000;

/** What one attempt authenticates with. */
interface Credential {
  readonly token: string | undefined;
  readonly tls: object | undefined;
}

/** Reports whether a normalized base URL is an HTTP endpoint on this machine. */
export function isLocalPlaintext(baseUrl: string): boolean {
  const { protocol, hostname } = new URL(baseUrl);
  return protocol === "http:" && /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

export class Credentials {
  /** Like the token, its epoch goes with every request (HF-11.21). */
  readonly incarnation = new Incarnation();
  #closed = new AbortController();

  constructor(
    private readonly source?: TokenSource,
    private readonly insecure = false,
    /** Returns the TLS settings. The object changes only when the files do. */
    readonly tls?: (reload?: boolean) => object,
  ) {}

  /** Returns the same credentials with the incarnation of another cluster. */
  forCluster(clusterId: string): Credentials {
    const other = new Credentials(this.source, this.insecure, this.tls);
    other.#closed = this.#closed;
    other.incarnation.clusterId = clusterId;
    return other;
  }

  get hasToken(): boolean {
    return this.source !== undefined;
  }

  exposesToken(baseUrl: string): boolean {
    return this.hasToken && !this.insecure && !baseUrl.startsWith("https:") && !isLocalPlaintext(baseUrl);
  }

  /** Returns a base URL, or throws `INVALID_ARGUMENT` if it would expose the token. */
  checkEndpoint(baseUrl: string): string {
    if (!this.exposesToken(baseUrl)) return baseUrl;
    throw invalidArgument("endpoints", `${baseUrl} would receive the auth token in plaintext`, {
      hint: "use https://, or set insecureAuth if the network encrypts the traffic",
    });
  }

  /** Returns a transport that sends the cached token and the epoch. The client sets no other request header. */
  attachTo(transport: ConnectTransport): ConnectTransport {
    const { source, incarnation } = this;
    const header = (): Record<string, string> => ({
      ...(source && { authorization: `Bearer ${source.cached()}` }),
      ...(incarnation.epoch > 0 && { "holdfast-min-epoch": String(incarnation.epoch) }),
    });
    return {
      unary: (method, signal, timeoutMs, _, input) => transport.unary(method, signal, timeoutMs, header(), input),
      stream: (method, signal, timeoutMs, _, input) => transport.stream(method, signal, timeoutMs, header(), input),
    };
  }

  /** Returns a promise to await before sending, or undefined if the cached token can be used. */
  ready(signal?: AbortSignal, timeoutMs = MAX_TOKEN_WAIT_MS, rejected?: string): Promise<void> | undefined {
    const pending = this.source?.refresh?.(this.#closed.signal, rejected);
    if (pending === undefined) return undefined;
    const deadline = new Deadline(Math.min(timeoutMs, MAX_TOKEN_WAIT_MS), [signal]);
    return raceAbort(deadline.signal, pending)
      .catch((e: unknown) => {
        throw deadline.timedOut ? new HoldfastError("UNAUTHENTICATED", "the token callback has not returned") : e;
      })
      .finally(() => deadline.dispose());
  }

  /**
   * Calls `send`, and once more if it is rejected and a refresh changes the credential. The wait for a token is
   * not part of `send`, so it never counts against an endpoint.
   */
  async call<T>(policy: CallPolicy, signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T> {
    const pending = this.ready(signal, policy.maxTimeoutMs);
    if (pending !== undefined) await pending;
    for (let retried = false; ; retried = true) {
      const used = this.#cached(false);
      const started = real.monotonicNow();
      try {
        return await send();
      } catch (e) {
        // A call that blocked may outlive any number of credentials.
        const blocked = policy.longRunning && real.monotonicNow() - started >= MIN_BLOCKED_MS;
        if ((retried && !blocked) || !(await this.#replaced(e, used, signal, policy.maxTimeoutMs))) throw e;
      }
    }
  }

  /** Like `call`, for a stream that throws `UNAUTHENTICATED` only before its first message. */
  async *stream<T>(signal: AbortSignal, open: () => AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
    const pending = this.ready(signal);
    if (pending !== undefined) await pending;
    const used = this.#cached(false);
    try {
      yield* open();
    } catch (e) {
      if (!(await this.#replaced(e, used, signal))) throw e;
      yield* open();
    }
  }

  /** Reports whether `e` rejects the credential and a refresh has changed it. */
  async #replaced(e: unknown, used: Credential, signal?: AbortSignal, timeoutMs?: number): Promise<boolean> {
    if (!HoldfastError.is(e, "UNAUTHENTICATED")) return false;
    await this.ready(signal, timeoutMs, used.token);
    const { token, tls } = this.#cached(true);
    return token !== used.token || tls !== used.tls;
  }

  #cached(reload: boolean): Credential {
    return { token: this.source?.cached(reload), tls: this.tls?.(reload) };
  }

  /** Aborts a running callback and prevents further calls of it. */
  close(): void {
    this.#closed.abort();
  }
}
