/** The session of another process, as far as one of its grants is concerned. */
import { grantEnded, HoldfastError } from "../errors.js";
import type { RenewRequest, RenewResponse } from "../gen/holdfast/v1/lock_pb.js";
import { Deadline, sleep } from "../platform/abort.js";
import { durationToProto } from "../protoconv.js";
import { DETACHED } from "../transport/policy.js";
import { backoff } from "../transport/retry.js";
import type { Timing } from "../transport/transport.js";
import { Session } from "./session.js";
import { Hold, type SessionContext } from "./state.js";

const MIN_INTERVAL_MS = 10;
/** Without an event stream, only a renewal reveals that the grant was revoked or released. */
const MAX_INTERVAL_MS = 10_000;

/**
 * It has the deadlines of any session (HF-11.2), but only renews its one grant. Those renewals have no request ID,
 * because the IDs belong to the process that opened the session.
 */
export class BorrowedSession extends Session {
  readonly hold: Hold;

  /** `response` and `timing` are those of the first renewal. */
  constructor(
    private readonly request: RenewRequest,
    { grant, stamp, cluster }: RenewResponse,
    timing: Timing,
    context: SessionContext,
  ) {
    if (grant?.deadlines === undefined || stamp === undefined) {
      throw new HoldfastError("INTERNAL", "the renewal reported no grant");
    }
    const { deadlines } = grant;
    const ttl = durationToProto(Number(deadlines.sessionMs - stamp.timeMs));
    super({ sessionId: request.sessionId, cluster, ttl, stamp, deadlines }, timing, context);
    this.hold = new Hold(undefined, this.newOwner(), grant, stamp.index);
    this.hold.update(grant, stamp);
    this.holds.set(grant.id, this.hold);
  }

  override start(): void {
    void this.#keepRenewed();
    this.monitorDeadlines();
  }

  /** Does nothing, because the other process may still be using the session. */
  override closeAtServer(): Promise<void> {
    return Promise.resolve();
  }

  get #remainingMs(): number {
    return this.hold.validUntil() - this.context.platform.clock();
  }

  async #keepRenewed(): Promise<void> {
    for (let failures = 0; this.hold.check() === undefined; ) {
      const delayMs = Math.min(this.#remainingMs / 3, failures > 0 ? backoff(failures) : MAX_INTERVAL_MS);
      if (!(await sleep(Math.max(MIN_INTERVAL_MS, delayMs), this.lifetime.signal))) return;
      failures = (await this.renew(Infinity)) ? 0 : failures + 1;
    }
  }

  /** Renews the grant, or marks it as lost if it has ended. Resolves to false after any failure. */
  async renew(timeoutMs: number): Promise<boolean> {
    const { hold, request } = this;
    if (hold.check() !== undefined) return false;
    const remainingMs = this.#remainingMs;
    // Cap each attempt so that there is time to try other endpoints before the grant expires.
    const maxTimeoutMs = Math.max(100, remainingMs / 4);
    const policy = { ...DETACHED, timeoutMs: Math.min(DETACHED.timeoutMs, maxTimeoutMs), maxTimeoutMs };
    const deadline = new Deadline(Math.min(timeoutMs, remainingMs / 2), [this.lifetime.signal]);
    try {
      const [{ grant, stamp, cluster }, timing] = await this.context.transport.callWithRetry(
        policy,
        (s, signal) => s.lock.renew(request, { signal }),
        deadline.signal,
      );
      this.checkEpoch(cluster);
      if (hold.check() !== undefined) return false; // a late response does not undo an expiry
      this.updateAnchor(timing, stamp, grant?.deadlines);
      hold.update(grant, stamp);
      return true;
    } catch (e) {
      if (grantEnded(e)) hold.markEndedByServer(e.ended, e.message);
      else if (!deadline.signal.aborted) this.context.log.warn?.(`failed to renew ${hold.name}: ${String(e)}`);
      return false;
    } finally {
      deadline.dispose();
    }
  }
}
