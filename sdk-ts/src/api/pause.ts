/** Counts the pause that an overloaded cluster has requested against an acquire's wait limit (HF-11.18). */
import { HoldfastError } from "../errors.js";
import { Deadline } from "../platform/abort.js";
import type { Session } from "../session/session.js";
import type { Router } from "../transport/router.js";
import type { Config, WaitParams } from "./options.js";
import { throwIfCancelled } from "./waiting.js";

const REFUSAL_CHECK_MS = 50;

/** The part of `Core` that pauses use. */
interface PauseCore {
  readonly config: Config;
  readonly closing: AbortController;
}

/**
 * Waits until the pause is over, and returns `wait` with the rest of its limit. Throws `RATE_LIMITED` if the limit,
 * or the call timeout of a try-acquire, expires first. `startedAt` is when the acquire began.
 */
export async function awaitPause(
  core: PauseCore,
  session: Session,
  label: string,
  wait: WaitParams,
  startedAt: number,
  signals: readonly (AbortSignal | undefined)[],
): Promise<WaitParams> {
  const { transport, platform } = session.context;
  const limited = wait.hasWaitLimit && wait.waitMs > 0;
  const restMs = (): number => Math.max(1, startedAt + wait.waitMs - platform.clock());
  const pauseMs = transport.throttle.remainingMs;
  if (pauseMs > 0) {
    let limitMs = Infinity;
    if (wait.hasWaitLimit) limitMs = limited ? restMs() : core.config.callTimeoutMs;
    // A closing client still sends an acquire under a held lock, and a session that has ended rejects it.
    const deadline = new Deadline(Math.min(pauseMs, limitMs), [...signals, core.closing.signal, session.lifetime.signal]);
    await new Promise<void>((resolve) => deadline.whenAborted(resolve));
    deadline.dispose();
    throwIfCancelled(signals, label);
    if (deadline.timedOut && pauseMs >= limitMs) throw pausedError(label, transport.throttle.remainingMs);
  }
  return limited ? { ...wait, waitMs: restMs() } : wait;
}

/**
 * Runs `open`, but aborts it and throws `RATE_LIMITED` if the wait limit expires during a pause. Until then, it runs
 * `open` again if a pause has made it time out.
 */
export async function openWithinLimit(
  router: Router,
  wait: WaitParams | undefined,
  open: (signal: AbortSignal) => Promise<Session>,
): Promise<Session> {
  const paused = new AbortController();
  const mayWait = wait !== undefined && (!wait.hasWaitLimit || wait.waitMs > 0);
  const limit = new Deadline(mayWait && wait.hasWaitLimit ? wait.waitMs : Infinity, []);
  let recheck: Deadline | undefined;
  const check = (): void => {
    const { remainingMs } = router.current.throttle;
    if (remainingMs > 0) {
      paused.abort(pausedError("open session", remainingMs));
    } else {
      recheck = new Deadline(REFUSAL_CHECK_MS, []); // the attempt in flight may still be refused
      recheck.whenAborted(check);
    }
  };
  limit.whenAborted(check);
  try {
    for (;;) {
      try {
        return await open(paused.signal);
      } catch (e) {
        paused.signal.throwIfAborted();
        const timedOut = e instanceof HoldfastError && e.reason === "UNAVAILABLE";
        if (!timedOut || !mayWait || limit.timedOut || !router.current.throttle.busy) throw e;
      }
    }
  } finally {
    limit.dispose();
    recheck?.dispose();
  }
}

function pausedError(label: string, remainingMs: number): HoldfastError {
  const e = new HoldfastError("RATE_LIMITED", `${label}: the cluster is overloaded, and has asked this client to pause`, {
    hint: "this attempt had no effect; retry later",
  });
  e.retryAfterMs = Math.ceil(remainingMs);
  return e;
}
