/**
 * Liveness probes (HF-11.7).
 *
 * An attempt timeout cannot detect a hung node if callers cancel before it fires, or if the call may
 * legitimately wait for hours. A probe is a cheap background read that covers both cases. Probes also
 * verify a leader's advertised address before calls are routed to it.
 */
import type { Clock } from "../platform/clock.js";
import { real, startInterval } from "../platform/timers.js";
import type { Call, Endpoint } from "./endpoint.js";
import type { Throttle } from "./throttle.js";

/** Minimum time between probes of one endpoint. */
const MIN_PROBE_INTERVAL_MS = 10_000;
/** How often a long-running call checks whether its endpoint is due for a probe. */
const MONITOR_INTERVAL_MS = 1000;

/** A stale read needs no quorum. The server lets every principal probe this name. */
const staleRead: Call<object> = (s, signal) => s.lock.getLock({ name: "holdfast", stale: true }, { signal });

/** Decides when to probe an endpoint. `send` makes the call and records its result. */
export class Prober {
  readonly #stopped = new AbortController();

  constructor(
    private readonly endpoints: readonly Endpoint[],
    private readonly clock: Clock,
    private readonly throttle: Throttle,
    private readonly send: (endpoint: Endpoint, call: Call<object>, signal: AbortSignal) => Promise<unknown>,
  ) {}

  /** Starts a probe unless the endpoint was probed recently. */
  probe(endpoint: Endpoint): void {
    const now = this.clock();
    if (now < endpoint.nextProbeAt || this.#stopped.signal.aborted) return;
    endpoint.nextProbeAt = now + MIN_PROBE_INTERVAL_MS;
    this.send(endpoint, staleRead, this.#stopped.signal).catch(() => undefined);
  }

  /** Probes an endpoint that has not responded, if there is another endpoint to fail over to and no known overload. */
  suspect(endpoint: Endpoint): void {
    if (!this.throttle.busy && this.endpoints.some((other) => other !== endpoint)) this.probe(endpoint);
  }

  /** Probes the endpoint of a long-running call periodically, until the returned function is called. */
  monitor(endpoint: Endpoint, call: AbortController): () => void {
    const timer = startInterval(() => this.suspect(endpoint), MONITOR_INTERVAL_MS);
    endpoint.longCalls.add(call);
    return () => {
      real.clearInterval(timer);
      endpoint.longCalls.delete(call);
    };
  }

  /** Aborts running probes and prevents new ones. */
  stop(): void {
    this.#stopped.abort();
  }
}
