/** Validation and caching of bearer tokens (HF-11.14). */
import { HoldfastError, invalidArgument } from "../errors.js";
import { Deadline, raceAbort, sleep } from "../platform/abort.js";
import { real } from "../platform/timers.js";
import type { AuthTokenProvider } from "../types.js";

const CALLBACK_TIMEOUT_MS = 10_000;
const MIN_CALLBACK_INTERVAL_MS = 250;
/** Applies to a token without an expiry. */
const DEFAULT_REFRESH_AFTER_MS = 60_000;
const FAILURE_REFRESH_AFTER_MS = 1000;
/** The local clock may be ahead of the issuer's. */
const MIN_TOKEN_LIFETIME_MS = 1000;

/** Keeps its token in a closure or private field, so that inspecting a client does not reveal it. */
export interface TokenSource {
  /** Returns the token without waiting. With `reload`, a file is read again. */
  cached(reload?: boolean): string;
  /** Starts a refresh if one is due, and returns it if the cached token is expired or `rejected`. */
  refresh?(closed: AbortSignal, rejected?: string): Promise<void> | undefined;
}

/** Trims surrounding white space. Throws `INVALID_ARGUMENT` if the rest cannot be sent in a header. */
export function parseToken(field: string, text: unknown): string {
  const token = typeof text === "string" ? /^[ \t\r\n]*([!-~]{1,16384})[ \t\r\n]*$/.exec(text)?.[1] : undefined;
  if (token !== undefined) return token;
  throw invalidArgument(
    field,
    'a token must be 1 to 16384 printable ASCII characters, without spaces or a "Bearer" prefix',
  );
}

/** Returns the source for a value or callback, or undefined for no token. */
export function tokenSource(field: string, option: string | AuthTokenProvider = ""): TokenSource | undefined {
  if (typeof option === "function") return new CallbackToken(option);
  if (option === "") return undefined;
  const token = parseToken(field, option);
  return { cached: () => token };
}

class CallbackToken implements TokenSource {
  readonly #provider: AuthTokenProvider;
  #token = "";
  /** This and `#refreshAt` use the wall clock, which also advances during suspend. */
  #expiresAt = 0;
  #refreshAt = 0;
  #startedAt = Number.NEGATIVE_INFINITY;
  #pending: Promise<void> | undefined;

  constructor(provider: AuthTokenProvider) {
    this.#provider = provider;
  }

  cached(): string {
    return this.#token;
  }

  refresh(closed: AbortSignal, rejected?: string): Promise<void> | undefined {
    const now = real.wallNow();
    const usable = this.#token !== rejected && now < this.#expiresAt;
    if (this.#pending === undefined && (!usable || now >= this.#refreshAt)) {
      this.#pending = this.#fetch(closed);
      this.#pending.catch(() => undefined); // no call waits for a background refresh
    }
    return usable ? undefined : this.#pending;
  }

  async #fetch(closed: AbortSignal): Promise<void> {
    await sleep(this.#startedAt + MIN_CALLBACK_INTERVAL_MS - real.monotonicNow(), closed);
    this.#startedAt = real.monotonicNow();
    const deadline = new Deadline(CALLBACK_TIMEOUT_MS, [closed]);
    try {
      closed.throwIfAborted();
      const result = await raceAbort(deadline.signal, Promise.resolve(this.#provider(deadline.signal)));
      if (typeof result === "string") this.#store(result, undefined);
      else this.#store(result.token, result.expiresAt);
    } catch (cause) {
      this.#refreshAt = real.wallNow() + FAILURE_REFRESH_AFTER_MS;
      const detail = deadline.timedOut ? "timed out" : String(cause);
      throw new HoldfastError("UNAUTHENTICATED", `the token callback failed: ${detail}`, { cause });
    } finally {
      this.#pending = undefined;
      deadline.dispose();
    }
  }

  #store(token: string, expiresAt: Date | undefined): void {
    const now = real.wallNow();
    const lifetime = Math.max(MIN_TOKEN_LIFETIME_MS, (expiresAt?.getTime() ?? Infinity) - now);
    if (Number.isNaN(lifetime)) throw invalidArgument("expiresAt", "invalid date");
    this.#token = parseToken("token", token);
    this.#expiresAt = now + lifetime;
    this.#refreshAt = now + (lifetime === Infinity ? DEFAULT_REFRESH_AFTER_MS : lifetime / 2);
  }
}
