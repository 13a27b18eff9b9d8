/** The part of a close that protects work that still holds locks (HF-11.9). */
import { Deadline, sleep } from "../platform/abort.js";
import type { Platform } from "../platform/platform.js";
import type { Session } from "../session/session.js";
import { formatClaims } from "../types.js";
import { AbandonedHandles, type HandleRef, type Origin } from "./abandoned.js";
import { activeScope, handlesOf, type LockCore, runningBlocks } from "./scope.js";

/** How long pending cancels and releases may delay a close. */
const SETTLE_TIMEOUT_MS = 2000;
const SETTLE_POLL_MS = 5;

/** The handles of a client that are neither released nor lost. */
export class HeldHandles {
  readonly #handles = new Set<HandleRef>();
  /** Those that were garbage collected, for which a close does not wait (HF-11.37). */
  readonly #abandoned = new Set<HandleRef>();
  readonly #detector = new AbandonedHandles(
    (message) => this.warn(message),
    (handle) => {
      this.delete(handle);
      this.#abandoned.add(handle);
    },
  );
  #onDelete: ((handle: HandleRef) => void) | undefined;

  constructor(
    private readonly core: LockCore & { readonly platform: Platform },
    private readonly warn: (message: string) => void,
  ) {}

  get size(): number {
    return this.#handles.size;
  }

  /** `origin` is undefined for the handle of a block. */
  add(handle: HandleRef, origin: Origin | undefined): void {
    this.#handles.add(handle);
    if (origin !== undefined) this.#detector.watch(handle, origin);
  }

  delete(handle: HandleRef): void {
    this.#detector.forget(handle);
    this.#abandoned.delete(handle);
    this.#handles.delete(handle);
    this.#onDelete?.(handle);
  }

  /**
   * Waits until only the handles of the caller's own blocks and `run` remain. The wait does not keep the process
   * alive. Running blocks do, so if the process runs out of work, nothing can be using the remaining handles.
   */
  async drain(timeoutMs: number): Promise<void> {
    const scope = activeScope(this.core);
    const blocks = runningBlocks(scope);
    const permits = blocks.flatMap((block) => block.permit ?? []);
    const callers = [...handlesOf(blocks), ...permits, ...(scope?.attempt?.newest(Infinity) ?? [])];
    const own = new Set(callers.map((handle) => handle.clientRef).filter((handle) => this.#handles.has(handle)));
    const deadline = new Deadline(timeoutMs, []);
    const removeExitHook = this.core.platform.onExit?.(() => {
      for (const handle of this.#handles) handle.hold.markReleased();
    });
    while (this.#handles.size > own.size && !deadline.timedOut) {
      await new Promise<void>((resolve) => {
        deadline.whenAborted(resolve);
        this.#onDelete = (handle) => {
          own.delete(handle);
          resolve();
        };
      });
    }
    deadline.dispose();
    removeExitHook?.();
  }

  /** If handles remain, ends their session without closing it. */
  leaveToExpire(session: Session | undefined): void {
    const holds = [...this.#handles, ...this.#abandoned].map((handle) => handle.hold);
    const claims = holds.filter((hold) => hold.check() === undefined).flatMap((hold) => hold.claims);
    if (session === undefined || claims.length === 0) return;
    session.stop();
    this.warn(`closed while holding ${formatClaims(claims)}; these locks expire with session ${session.id}`);
  }
}

/**
 * Waits briefly for the results of releases and cancels. Otherwise, a grant that no caller received would keep its
 * minimum hold, or last until the session expires.
 */
export async function settle(session: Session | undefined): Promise<void> {
  for (let ms = 0; ms < SETTLE_TIMEOUT_MS && isUnsettled(session); ms += SETTLE_POLL_MS) await sleep(SETTLE_POLL_MS);
}

/** Reports whether a release or cancel has no result yet. */
export function isUnsettled(session: Session | undefined): boolean {
  return session?.batcher.pendingOps().some((op) => op.abandoned || op.request.case === "release") === true;
}
