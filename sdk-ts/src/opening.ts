import type { Session } from "./session.js";

/** One attempt to open a session, shared by concurrent callers. */
export class Opening {
  waiters = 0;
  session: Session | undefined;
  over = false;
  readonly cut = new AbortController();
  readonly promise: Promise<Session>;

  constructor(open: (signal: AbortSignal) => Promise<Session>) {
    this.promise = open(this.cut.signal);
    this.promise.then(
      (session) => (this.session = session),
      () => (this.over = true),
    );
  }

  /** Whether the attempt is still running or has produced a session that is alive. */
  get live(): boolean {
    return !this.over && (this.session === undefined || this.session.alive());
  }
}
