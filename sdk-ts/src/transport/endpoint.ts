/** The connections and health of one server address. */
import { type Client, createClient } from "@connectrpc/connect";

import { invalidArgument } from "../errors.js";
import { AdminService } from "../gen/holdfast/v1/admin_pb.js";
import { ClusterService } from "../gen/holdfast/v1/cluster_pb.js";
import { LockService } from "../gen/holdfast/v1/lock_pb.js";
import { SessionService } from "../gen/holdfast/v1/session_pb.js";
import type { Channel, ConnectionPool, Platform } from "../platform/platform.js";
import type { Breaker } from "./breaker.js";
import type { Credentials } from "./credentials.js";

/** How long an endpoint is not followed as the leader after a network failure. */
const COOLDOWN_MS = 10_000;
/** Minimum time between redials. It doubles while the endpoint keeps failing. */
const INITIAL_REDIAL_BACKOFF_MS = 1000;
const MAX_REDIAL_BACKOFF_MS = 30_000;
/** An HTTP/2 connection survives this many consecutive timeouts, because a busy node would only have to accept another. */
const MAX_TOLERATED_TIMEOUTS = 2;

/** RPC clients for one channel of one endpoint. */
export interface Services {
  readonly lock: Client<typeof LockService>;
  readonly session: Client<typeof SessionService>;
  readonly cluster: Client<typeof ClusterService>;
  readonly admin: Client<typeof AdminService>;
}

/** A configured or discovered server address, with its circuit breaker and connections. */
export class Endpoint {
  /** Earliest time at which the event stream may be moved to this endpoint again. */
  nextStreamMoveAt = Number.NEGATIVE_INFINITY;
  /** True if the endpoint was configured or has responded, and has not failed since. */
  reachable = false;
  /** The highest Raft term that the node is known to have reached. */
  term = 0n;
  /** Whether the node was the leader of `term`. */
  led = false;
  /** Earliest time of the next liveness probe. */
  nextProbeAt = Number.NEGATIVE_INFINITY;
  /** The long-running calls in flight. They are aborted if a probe times out. */
  readonly longCalls = new Set<AbortController>();
  readonly #pool: ConnectionPool;
  readonly #services = new Map<Channel, Services>();
  readonly #lastRedialAt = new Map<Channel, number>();
  readonly #timeouts = new Map<Channel, number>();
  #tls: object | undefined;
  #redialBackoffMs = INITIAL_REDIAL_BACKOFF_MS;
  #cooldownUntil = Number.NEGATIVE_INFINITY;

  constructor(
    readonly baseUrl: string,
    readonly breaker: Breaker,
    platform: Platform,
    readonly credentials: Credentials,
    readonly address?: () => Promise<string>,
  ) {
    this.#tls = credentials.tls?.();
    this.#pool = platform.connect(baseUrl, address);
  }

  services(channel: Channel): Services {
    this.#followTls();
    let services = this.#services.get(channel);
    if (services === undefined) {
      const transport = this.credentials.attachTo(this.#pool.transport(channel));
      services = {
        lock: createClient(LockService, transport),
        session: createClient(SessionService, transport),
        cluster: createClient(ClusterService, transport),
        admin: createClient(AdminService, transport),
      };
      this.#services.set(channel, services);
    }
    return services;
  }

  connected(channel: Channel): Promise<unknown> {
    this.#followTls();
    return this.#pool.connected(channel);
  }

  /** Reconnects if the TLS files have changed, because a connection keeps the certificate of its handshake. */
  #followTls(): void {
    const tls = this.credentials.tls?.();
    if (tls === this.#tls) return;
    this.#tls = tls;
    this.#services.clear();
    for (const channel of ["control", "data", "batch"] as const) this.#pool.redial(channel);
  }

  recordResponse(channel: Channel): void {
    this.#timeouts.delete(channel);
    this.#redialBackoffMs = INITIAL_REDIAL_BACKOFF_MS;
  }

  /**
   * Starts the cooldown and, unless it did so recently, redials the channel. `mayBeSlow` marks a timeout that may be
   * tolerated.
   */
  recordNetworkFailure(channel: Channel, now: number, mayBeSlow: boolean): void {
    this.#cooldownUntil = now + COOLDOWN_MS;
    this.reachable = false;
    const timeouts = this.#timeouts.get(channel) ?? 0;
    if (mayBeSlow && channel !== "batch" && timeouts < MAX_TOLERATED_TIMEOUTS) {
      this.#timeouts.set(channel, timeouts + 1);
      return;
    }
    const last = this.#lastRedialAt.get(channel);
    if (last !== undefined && now - last < this.#redialBackoffMs) return;
    if (last !== undefined) this.#redialBackoffMs = Math.min(MAX_REDIAL_BACKOFF_MS, 2 * this.#redialBackoffMs);
    this.#lastRedialAt.set(channel, now);
    this.#services.delete(channel);
    this.#pool.redial(channel);
  }

  observeTerm(term: bigint, leads: boolean): void {
    if (term < this.term) return;
    this.term = term;
    this.led = leads;
  }

  /** Forgets the term, because terms of different epochs are not comparable. */
  resetTerm(): void {
    this.term = 0n;
    this.led = false;
  }

  healthy(now: number): boolean {
    return now >= this.#cooldownUntil;
  }

  close(): void {
    this.#services.clear();
    this.#pool.close();
  }
}

export type Call<T> = (services: Services, signal: AbortSignal) => Promise<T>;

const ENDPOINT = /^(https?:\/\/)?(?:[\w.-]+|\[[\da-f:.]+\])(?::0*[1-9]\d*)?(\/[\w.~%/-]*)?$/i;

/** Normalizes an endpoint to a base URL, or throws `INVALID_ARGUMENT` (HF-11.34). */
export function parseEndpoint(text: string): string {
  const [endpoint, scheme, prefix = ""] = ENDPOINT.exec(text.trim()) ?? [];
  const url = endpoint && parseUrl(scheme === undefined ? `http://${endpoint}` : endpoint);
  // The parser changes the path if it has dot segments.
  if (url && url.pathname === (prefix || "/")) return `${url.origin}${prefix.replace(/\/+$/, "")}`;
  const shown = JSON.stringify(text.replace(/^(\w+:\/\/)?.*@/s, "$1***@").replace(/([?#]).*/s, "$1***"));
  throw invalidArgument("endpoints", `${shown} is not of the form [http[s]://]HOST[:PORT][/PREFIX]`, {
    hint: 'such as "http://127.0.0.1:7480"',
  });
}

function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}
