/** One member of a partition group, for as long as it holds its permit. */
import { HoldfastError } from "../errors.js";
import { linkAbort, onAbort, sleep } from "../platform/abort.js";
import type { Core } from "./core.js";
import { plan } from "./group_plan.js";
import { type GroupLayout, GroupView } from "./group_view.js";
import type { Handle } from "./interfaces.js";
import { checkEagerResult } from "./lazy.js";
import { withLock } from "./scope.js";
import { isFinal, retryWarner, warnAboutLateFailure } from "./terms.js";

/** A member below its quota polls, because a thaw or the end of a lock delay produces no event. */
const POLL_INTERVAL_MS = 1000;

/** What all memberships of one `Group.run` share. */
export interface GroupRun {
  readonly layout: GroupLayout;
  /** The text that identifies the member. */
  readonly metadata: string;
  readonly fn: (partition: number, handle: Handle) => unknown;
  /** Makes the run fail with `e`, which aborts the signal of the permit. */
  fail(e: unknown): void;
}

export class Member {
  readonly #leaving = new AbortController();
  readonly #view: GroupView;
  readonly #warnAboutRetry: (message: string) => void;
  /** Each partition from the start of its try-acquire until its release. */
  readonly #tasks = new Map<number, Promise<void>>();
  /** The tasks whose try-acquire is pending. */
  readonly #trying = new Set<number>();
  /** The tasks that own their partition and have not been told to stop, oldest first, with the means to tell them. */
  readonly #running = new Map<number, AbortController>();
  /** The earliest local time of the next listing. */
  #pollAt = -Infinity;
  /** Interrupts the sleep of `#balance`. */
  #wakeup = new AbortController();

  constructor(
    private readonly core: Core,
    private readonly group: GroupRun,
    private readonly permit: Handle,
  ) {
    this.#view = new GroupView(core, group.layout, permit.grantId, this.#leaving.signal);
    this.#warnAboutRetry = retryWarner(core);
  }

  /** Works until the permit's signal is aborted or its release is requested, and every partition has been released. */
  async run(): Promise<void> {
    linkAbort(this.permit.signal, this.#leaving);
    abortOnReleaseRequest(this.permit, this.#leaving);
    onAbort(this.#leaving.signal, () => this.#wake());
    await Promise.all([this.#follow(), this.#balance()]);
    await Promise.all(this.#tasks.values());
  }

  #wake(): void {
    this.#wakeup.abort(null); // the default reason is an expensive exception
  }

  async #follow(): Promise<void> {
    do {
      await this.#view.follow(() => this.#wake()).catch((e: unknown) => this.#requestFailed(e));
    } while (await sleep(POLL_INTERVAL_MS, this.#leaving.signal));
  }

  /** Moves towards the quota whenever something has changed. At rest, it sends nothing. */
  async #balance(): Promise<void> {
    const { clock } = this.core.platform;
    const view = this.#view;
    while (!this.#leaving.signal.aborted) {
      this.#applyPlan();
      this.#wakeup = new AbortController();
      const pollAt = this.#running.size + this.#trying.size < view.quota ? this.#pollAt : Infinity;
      const now = clock();
      if (now >= view.membersDueAt) {
        await view.readMembers().catch((e: unknown) => {
          this.#requestFailed(e);
          view.scheduleRead();
        });
      } else if (now >= pollAt) {
        this.#pollAt = now + POLL_INTERVAL_MS;
        await view.listPartitions().catch((e: unknown) => this.#requestFailed(e));
      } else if (!this.#leaving.signal.aborted) {
        await sleep(Math.min(pollAt, view.membersDueAt) - now, this.#wakeup.signal);
      }
    }
  }

  #applyPlan(): void {
    const { quota, candidates } = this.#view;
    if (this.#running.size === quota) return;
    // A partition whose function is still running is not tried again, even if its lock was lost.
    const idle = [...candidates].filter((partition) => !this.#tasks.has(partition));
    const state = { quota, running: [...this.#running.keys()], trying: this.#trying.size, candidates: idle };
    const { stop, take } = plan(state, Math.random);
    for (const partition of stop) this.#running.get(partition)?.abort(new Error("the partition moves to another member"));
    for (const partition of take) {
      candidates.delete(partition);
      this.#trying.add(partition);
      this.#tasks.set(partition, this.#own(partition));
    }
  }

  /** Try-acquires a partition, works on it, and releases it. It never rejects. */
  async #own(partition: number): Promise<void> {
    const { layout, metadata } = this.group;
    const claims = [{ name: layout.lockOf(partition), mode: "exclusive" }] as const;
    const options = { background: true, waitMs: 0, metadata, signal: this.#leaving.signal };
    try {
      await withLock(this.core, { claims }, options, (handle) => this.#work(partition, handle));
    } catch (e) {
      if (!this.#trying.has(partition)) this.core.log.warn?.(`gave up ${claims[0].name}: ${String(e)}`);
      else if (!HoldfastError.is(e, "HELD")) this.#requestFailed(e);
    }
    this.#trying.delete(partition);
    this.#tasks.delete(partition);
    this.#wake();
  }

  /** Resolves when the partition must be given up and its function has ended. */
  async #work(partition: number, handle: Handle): Promise<void> {
    this.#trying.delete(partition);
    const { signal } = handle;
    if (signal.aborted || this.#leaving.signal.aborted || this.#running.size >= this.#view.quota) return;
    const stop = new AbortController();
    const unlink = linkAbort(this.#leaving.signal, stop);
    abortOnReleaseRequest(handle, stop);
    handle.abortWith(stop.signal);
    this.#running.set(partition, stop);
    const scope = this.core.scope.get();
    if (scope?.handle === handle) scope.permit = this.permit;
    const stopped = new Promise<void>((resolve) => {
      onAbort(signal, () => {
        this.#running.delete(partition);
        unlink();
        this.#wake();
        resolve();
      });
    });
    try {
      await checkEagerResult(await this.group.fn(partition, handle));
    } catch (e) {
      // Unlike `signal`, the getter also notices a deadline that has just passed.
      if (!handle.signal.aborted) this.group.fail(e);
      else warnAboutLateFailure(this.core, handle, e);
    }
    await stopped;
  }

  /** Ends the run if the failure is final, and otherwise acquires nothing before the next poll. */
  #requestFailed(e: unknown): void {
    if (this.#leaving.signal.aborted) return;
    if (isFinal(e) && !HoldfastError.is(e, "SUSPENDED")) {
      this.group.fail(e);
      return;
    }
    const now = this.core.platform.clock();
    // Thousands of try-acquires may fail together.
    if (this.#trying.size <= 1) this.#warnAboutRetry(`group ${this.group.layout.name}: retrying after ${String(e)}`);
    this.#view.candidates.clear();
    this.#pollAt = Math.max(this.#pollAt, now + Math.max(POLL_INTERVAL_MS, HoldfastError.is(e) ? e.retryAfterMs : 0));
  }
}

function abortOnReleaseRequest(handle: Handle, controller: AbortController): void {
  handle.addEventListener("releaserequested", () => controller.abort(new Error(`the release of ${handle.name} was requested`)));
}
