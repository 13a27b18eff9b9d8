/** Repeats a request that only cached grants have kept from being granted within its wait limit (HF-32.15). */
import { Deadline } from "../platform/abort.js";
import type { Clock } from "../platform/clock.js";
import type { WaitParams } from "./options.js";
import { throwIfCancelled } from "./waiting.js";

const MIN_DELAY_MS = 5;
/** Shorter than the time for which a recalled holder stops caching (HF-32.13). */
const MAX_DELAY_MS = 80;
const MAX_RETRY_MS = 2000;

/** The repetitions of one acquire or conversion. */
export class RecallRetry {
  #delayMs = MIN_DELAY_MS;
  #endsAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** Backs off, and returns the parameters of the next attempt, or undefined if the holders have not responded in time. */
  async next(wait: WaitParams, signals: readonly (AbortSignal | undefined)[], label: string): Promise<WaitParams | undefined> {
    const now = this.clock();
    this.#endsAt ??= now + MAX_RETRY_MS;
    if (now >= this.#endsAt) return undefined;
    await delay(this.#delayMs, signals);
    throwIfCancelled(signals, label);
    this.#delayMs = Math.min(MAX_DELAY_MS, 2 * this.#delayMs);
    return { ...wait, waitMs: Math.min(wait.waitMs, 1) };
  }
}

async function delay(ms: number, signals: readonly (AbortSignal | undefined)[]): Promise<void> {
  const deadline = new Deadline(ms, signals);
  await new Promise<void>((resolve) => deadline.whenAborted(resolve));
  deadline.dispose();
}
