/** Partition groups: members that divide a fixed number of partitions among themselves. */
import { linkAbort } from "../platform/abort.js";
import type { Claim } from "../types.js";
import { checkOptions, checkValue, type Rule, STRING } from "../validate.js";
import type { Core } from "./core.js";
import { type GroupRun, Member } from "./group_member.js";
import { GroupLayout } from "./group_view.js";
import type { Handle } from "./interfaces.js";
import type { CancelOptions } from "./options.js";
import * as schemas from "./schemas.js";
import { type BlockArguments, blockArguments } from "./scope.js";
import { holdAcrossLosses, isFinal } from "./terms.js";

const PARTITIONS: Rule = {
  expected: "an integer from 1 to 4096",
  accepts: (v) => typeof v === "number" && Number.isInteger(v) && v >= 1 && v <= 4096,
};

/**
 * Divides partitions among its members, which may use any SDK. Create it with `client.group`. Shares differ by at most
 * one, and a join or departure moves as few partitions as possible, after 1 s without further changes (HF-11.42, HF-11.43).
 */
export class Group {
  readonly #core: Core;

  /** @internal */
  constructor(
    core: Core,
    readonly name: string,
    readonly partitions: number,
    /** The text that identifies this member. */
    readonly member: string,
  ) {
    checkValue("name", name, STRING);
    checkValue("partitions", partitions, PARTITIONS);
    this.#core = core;
  }

  /**
   * Joins the group, and calls a function for each partition that this member comes to own, concurrently. Each call is
   * the block of that partition's lock, and must end when `handle.signal` is aborted: the partition is released only
   * afterwards. If the function returns earlier, the member keeps the partition without calling it again.
   *
   * The member outlasts outages and the loss of its locks. When `signal` is aborted or the client closes, it stops its
   * functions, leaves the group and resolves. Each call is a separate member (HF-11.44).
   *
   * @throws The error of a function that fails before its signal is aborted, after the member has left.
   * @throws `PERMITS_MISMATCH` if other members have another number of partitions, and the error of any other
   * request that is invalid or not permitted.
   */
  run(fn: (partition: number, handle: Handle) => unknown): Promise<void>;
  run(options: CancelOptions, fn: (partition: number, handle: Handle) => unknown): Promise<void>;
  async run(...args: BlockArguments<CancelOptions, GroupRun["fn"]>): Promise<void> {
    const [options, fn] = blockArguments("run(options, fn)", args);
    const { signal } = checkOptions(options, schemas.CANCELLABLE);
    const core = this.#core;
    core.closing.signal.throwIfAborted();
    const stop = new AbortController();
    const unlinks = [linkAbort(signal, stop), linkAbort(core.closing.signal, stop)];
    const failures: unknown[] = [];
    const fail = (e: unknown): void => {
      failures.push(e);
      stop.abort(new Error(`the member of ${this.name} has failed`, { cause: e }));
    };
    const run: GroupRun = { layout: new GroupLayout(this.name, this.partitions), metadata: this.member, fn, fail };
    const claim: Claim = { name: run.layout.members, mode: "intention-exclusive", permits: this.partitions, take: 1 };
    const work = (permit: Handle): Promise<void> => new Member(core, run, permit).run();
    while (!stop.signal.aborted) {
      try {
        await holdAcrossLosses(core, claim, { metadata: this.member, signal: stop.signal }, work);
      } catch (e) {
        // Any other error comes from the release of the permit, which continues in the background.
        if (!stop.signal.aborted && isFinal(e)) fail(e);
      }
    }
    for (const unlink of unlinks) unlink();
    if (failures.length > 0) throw failures[0];
  }
}
