/**
 * Timers and process lifetime.
 *
 * No timer or socket of the client keeps a Node process alive, so background work needs no special
 * care. Instead, everything that the application waits for runs under {@link ProcessRef}.
 */

/** The longest delay that `setTimeout` accepts. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * Returns a global, or the original if a test has already replaced it. Jest, Vitest and Sinon share one library of
 * fake timers, which gives each fake a `clock` that holds the originals.
 */
export function unmocked<K extends keyof typeof globalThis>(name: K): (typeof globalThis)[K] {
  const value = globalThis[name] as { clock?: Record<string, unknown> };
  return (value.clock?.[`_${name}`] ?? value) as (typeof globalThis)[K];
}

/** Fake timers may also shadow `now` on the original object, but not on its prototype. */
function unmockedNow(original: typeof performance): () => number {
  const inherited = Object.getPrototypeOf(original) as { now?: () => number };
  return inherited.now?.bind(original) ?? original.now.bind(original);
}

/**
 * The real timers and clocks, captured when the SDK is loaded. A test that mocks them must neither stop the client's
 * batches and renewals, nor expire its locks. The SDK has no other access to time, so `VirtualTime` replaces them here.
 */
export const real = {
  setTimeout: unmocked("setTimeout").bind(globalThis),
  clearTimeout: unmocked("clearTimeout").bind(globalThis),
  setInterval: unmocked("setInterval").bind(globalThis),
  clearInterval: unmocked("clearInterval").bind(globalThis),
  queueMicrotask: unmocked("queueMicrotask").bind(globalThis),
  monotonicNow: unmockedNow(unmocked("performance")),
  wallNow: unmocked("Date").now.bind(Date),
};

export type Timer = ReturnType<typeof setTimeout>;

/** `setTimeout` that does not keep the process alive. */
export function startTimer(fn: () => void, ms: number): Timer {
  return unref(real.setTimeout(fn, ms));
}

/** `setInterval` that does not keep the process alive. */
export function startInterval(fn: () => void, ms: number): Timer {
  return unref(real.setInterval(fn, ms));
}

function unref(timer: Timer): Timer {
  if (typeof timer !== "number") timer.unref(); // browsers return a number
  return timer;
}

/** How long a `ProcessRef` keeps its timer for the next call. */
const SPARE_TIMER_MS = 1000;

/** Keeps the process alive while the application waits for a client. */
export class ProcessRef {
  #pending = 0;
  /** It is referenced exactly while a promise is pending. Creating one for each would slow down cached locks. */
  #timer: Timer | undefined;
  readonly #dropSpareTimer = (): void => {
    if (this.#pending === 0) this.stop();
  };

  /** Keeps the process alive until the promise settles. */
  async until<T>(promise: PromiseLike<T>): Promise<T> {
    if (this.#pending++ === 0) this.#timer = this.#timer?.ref() ?? real.setInterval(this.#dropSpareTimer, SPARE_TIMER_MS);
    try {
      return await promise;
    } finally {
      if (--this.#pending === 0) this.#unref();
    }
  }

  #unref(): void {
    if (typeof this.#timer === "object") this.#timer.unref();
    else this.stop();
  }

  /** Keeps the process alive while the consumer waits for an item, but not once it stops reading. */
  async *whileReading<T>(items: AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined> {
    try {
      for (;;) {
        const next = await this.until(items.next());
        if (next.done) return;
        yield next.value;
      }
    } finally {
      await this.until(items.return());
    }
  }

  /** Lets the process exit even though promises are pending. */
  stop(): void {
    real.clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
