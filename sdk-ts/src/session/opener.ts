import type { Session } from "./session.js";

/** One attempt to open a session, shared by concurrent callers. */
export class SessionOpener {
  waiters = 0;
  session: Session | undefined;
  failed = false;
  readonly controller = new AbortController();
  readonly promise: Promise<Session>;

  constructor(open: (signal: AbortSignal) => Promise<Session>) {
    this.promise = open(this.controller.signal);
    this.promise.then(
      (session) => (this.session = session),
      () => (this.failed = true),
    );
  }

  /** Whether the attempt is still running or has produced a session that is alive. */
  get usable(): boolean {
    return !this.failed && (this.session === undefined || this.session.alive());
  }
}
