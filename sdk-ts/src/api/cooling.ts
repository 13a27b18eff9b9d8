/** The keys whose acquires are ordinary for a while, because caching them has not paid off (HF-32.13). */

const MIN_PERIOD_MS = 100;
const MAX_PERIOD_MS = 30_000;
const MAX_KEYS = 1024;

export class CoolingKeys {
  /** The latest period of each key since its last hit, in the order in which they started. */
  readonly #periods = new Map<string, { readonly ms: number; readonly endsAt: number }>();

  has(key: string, now: number): boolean {
    return now < (this.#periods.get(key)?.endsAt ?? -Infinity);
  }

  /** Starts a period that is twice as long as the key's last one, unless that is still running. */
  start(key: string, now: number): void {
    if (this.has(key, now)) return;
    const last = this.#periods.get(key);
    const ms = last === undefined ? MIN_PERIOD_MS : Math.min(MAX_PERIOD_MS, 2 * last.ms);
    this.#periods.delete(key);
    this.#periods.set(key, { ms, endsAt: now + ms });
    if (this.#periods.size > MAX_KEYS) this.#periods.delete(this.#periods.keys().next().value!);
  }

  reset(key: string): void {
    this.#periods.delete(key);
  }
}
