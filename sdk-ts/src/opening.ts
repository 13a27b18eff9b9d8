import type { Session } from "./session.js";

/** A session that is being opened, or is open. */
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

  /** Whether it may still serve. */
  get live(): boolean {
    return !this.over && (this.session === undefined || this.session.alive());
  }
}
