/** The callers that wait in the client for a cached lock (HF-32.12). */
import { onAbort } from "../platform/abort.js";
import type { Clock } from "../platform/clock.js";
import { real, startTimer, type Timer } from "../platform/timers.js";

interface Waiter<T> {
  readonly leavesAt: number;
  readonly resolve: (result: T | undefined) => void;
  readonly reject: (e: unknown) => void;
  readonly unlinks: readonly (() => void)[];
}

/** A first-in, first-out queue. All waiters share one timer, which a moving queue sets about once a second. */
export class LocalQueue<T> {
  #waiters: Waiter<T>[] = [];
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(private readonly clock: Clock) {}

  get length(): number {
    return this.#waiters.length;
  }

  /** Resolves to what `serve` passes, or to undefined at `leavesAt` or on an abort. No signal may be aborted yet. */
  wait(leavesAt: number, signals: readonly AbortSignal[]): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const unlinks = signals.map((signal) => onAbort(signal, () => this.#cancel(waiter)));
      const waiter: Waiter<T> = { leavesAt, resolve, reject, unlinks };
      this.#waiters.push(waiter);
      this.#schedule(leavesAt);
    });
  }

  /** Passes a result to the first waiter. */
  serve(result: T): void {
    leave(this.#waiters.shift()!).resolve(result);
  }

  /** Dismisses all waiters in order and stops the timer. With an error, their waits fail. */
  clear(error?: Error): void {
    if (error === undefined) this.#dismiss(() => true);
    for (const waiter of this.#waiters.splice(0)) leave(waiter).reject(error);
    real.clearTimeout(this.#timer);
    this.#timerAt = Infinity;
  }

  #cancel(waiter: Waiter<T>): void {
    this.#waiters.splice(this.#waiters.indexOf(waiter), 1);
    leave(waiter).resolve(undefined);
  }

  #dismiss(leaves: (waiter: Waiter<T>) => boolean): void {
    const staying: Waiter<T>[] = [];
    for (const waiter of this.#waiters) {
      if (leaves(waiter)) leave(waiter).resolve(undefined);
      else staying.push(waiter);
    }
    this.#waiters = staying;
  }

  #schedule(at: number): void {
    if (at >= this.#timerAt) return;
    real.clearTimeout(this.#timer);
    this.#timerAt = at;
    this.#timer = startTimer(() => this.#dismissOverdue(), Math.max(0, Math.ceil(at - this.clock())));
  }

  #dismissOverdue(): void {
    const now = this.clock();
    this.#timerAt = Infinity;
    this.#dismiss((waiter) => waiter.leavesAt <= now);
    this.#schedule(this.#waiters.reduce((first, waiter) => Math.min(first, waiter.leavesAt), Infinity));
  }
}

function leave<T>(waiter: Waiter<T>): Waiter<T> {
  for (const unlink of waiter.unlinks) unlink();
  return waiter;
}
