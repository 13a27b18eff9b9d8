import { raceAbort } from "../platform/abort.js";
import type { Session } from "./session.js";

/** One attempt to open a session, shared by concurrent callers. */
export class SessionOpener {
  session: Session | undefined;
  readonly controller = new AbortController();
  readonly promise: Promise<Session>;
  #waiters = 0;
  #failed = false;

  constructor(open: (signal: AbortSignal) => Promise<Session>) {
    this.promise = open(this.controller.signal);
    this.promise.then(
      (session) => (this.session = session),
      () => (this.#failed = true),
    );
  }

  /** Whether the attempt is still running or has produced a session that is alive. */
  get usable(): boolean {
    return !this.#failed && (this.session === undefined || this.session.alive());
  }

  /** Waits for the session. The attempt is aborted when the last caller stops waiting. */
  async join(signal: AbortSignal): Promise<Session> {
    this.#waiters++;
    try {
      return await raceAbort(signal, this.promise);
    } finally {
      this.#waiters--;
      if (this.#waiters === 0 && this.session === undefined) {
        this.#failed = true;
        this.controller.abort();
      }
    }
  }
}
