/** Background renewal of a session (HF-11.1). */
import { create } from "@bufbuild/protobuf";

import { RenewSessionRequestSchema } from "../gen/holdfast/v1/session_pb.js";
import { linkAbort, sleep } from "../platform/abort.js";
import { type CallPolicy, RENEWAL } from "../transport/policy.js";
import { backoff } from "../transport/retry.js";
import type { Batcher } from "./batch.js";
import type { SessionControl } from "./control.js";
import type { EventStream } from "./events.js";

interface KeepaliveSession extends SessionControl {
  readonly batcher: Batcher;
  readonly events: EventStream;
}

/** Renews a session a third of its TTL after the last command, and retries failures with backoff. */
export class Keepalive {
  /** The error of the latest renewal, if it failed. */
  lastError: unknown;
  /** Interrupts the current sleep. */
  #wakeup: AbortController | undefined;

  constructor(private readonly session: KeepaliveSession) {}

  /** Runs the renewal loop until the session ends. */
  async run(): Promise<void> {
    const { session } = this;
    // Cap each attempt so that there is time to try other endpoints before the session expires.
    const maxTimeoutMs = Math.max(100, session.ttlMs / 6);
    const policy: CallPolicy = { ...RENEWAL, timeoutMs: Math.min(RENEWAL.timeoutMs, maxTimeoutMs), maxTimeoutMs };
    let failures = 0;
    while (await this.#sleep(failures)) {
      if (this.nextDelay(failures) > session.ttlMs / 10) continue; // another command renewed the session
      const request = create(RenewSessionRequestSchema, {
        sessionId: session.id,
        acked: BigInt(session.batcher.acked),
        knownDeadlineMs: BigInt(session.expiresAt),
      });
      try {
        const [response, timing] = await session.context.transport.callOnce(
          policy,
          (s, signal) => s.session.renewSession(request, { signal }),
          session.lifetime.signal,
        );
        failures = 0;
        this.lastError = undefined;
        session.updateAnchor(timing, response.stamp, response.deadlines);
        session.checkEpoch(response.cluster);
        session.events.handleResponse();
      } catch (e) {
        failures++;
        this.lastError = e;
        session.handleError(e);
      }
    }
  }

  /** Makes the loop check immediately whether a renewal is due. */
  wake(): void {
    this.#wakeup?.abort();
  }

  /** Returns the milliseconds until the next renewal. The regular interval has 10% jitter. */
  nextDelay(failures: number): number {
    const { ttlMs, renewedAt, context } = this.session;
    if (failures > 0) return Math.min(backoff(failures), (Math.random() * ttlMs) / 10);
    const due = renewedAt + (ttlMs / 3) * (0.9 + 0.2 * Math.random());
    return due - context.platform.clock();
  }

  /** Sleeps until the next renewal is due. Resolves to false if the session has ended. */
  async #sleep(failures: number): Promise<boolean> {
    const { signal } = this.session.lifetime;
    this.#wakeup = new AbortController();
    const unlink = linkAbort(signal, this.#wakeup);
    await sleep(this.nextDelay(failures), this.#wakeup.signal);
    unlink();
    return !signal.aborted;
  }
}
