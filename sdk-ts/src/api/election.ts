/** Leader election on top of an exclusive lock. */
import { HoldfastError } from "../errors.js";
import { cancellationError, Deadline } from "../platform/abort.js";
import type { Leader } from "../types.js";
import { checkOptions, checkValue, STRING } from "../validate.js";
import type { Core } from "./core.js";
import type { Handle } from "./interfaces.js";
import * as leaders from "./leaders.js";
import { type CampaignOptions, type CancelOptions, mergeOptions, type ReadOptions } from "./options.js";
import * as schemas from "./schemas.js";
import { type BlockArguments, blockArguments } from "./scope.js";
import { holdAcrossLosses } from "./terms.js";
import { setMetadata } from "./updates.js";

/**
 * Elects one leader among the candidates that campaign under the same name. The leader is the
 * holder of the lock with that name, and its announced value is the grant's metadata.
 */
export class Election {
  /** The handle of the last campaign, which `resign` releases. */
  #handle: Handle | undefined;
  /** The handle of the latest term of `campaign` or `lead`. It may have ended. */
  #term: Handle | undefined;
  /** Aborted by `resign`, which withdraws the campaigns since the last one. */
  #candidacy = new AbortController();
  readonly #core: Core;

  /** @internal */
  constructor(
    core: Core,
    readonly name: string,
    private readonly defaults: CampaignOptions,
  ) {
    this.#core = core;
  }

  /**
   * Waits until this candidate leads, and announces a value. It leads while the handle is held. A campaign
   * is a background acquire: it also waits for a leader in the same client or block (HF-11.5).
   */
  async campaign(value = "", options: CampaignOptions = {}): Promise<Handle> {
    checkValue("value", value, STRING);
    const merged = mergeOptions(this.defaults, checkOptions(options, schemas.CAMPAIGN));
    const claims = [{ name: this.name, mode: "exclusive" }] as const;
    const { signal: resigned } = this.#candidacy;
    const either = new Deadline(Infinity, [merged.signal, resigned]);
    const handle = await this.#core
      .acquire({ claims }, { ...merged, signal: either.signal, metadata: value, background: true, cached: false })
      .finally(() => either.dispose());
    if (resigned.aborted) {
      await this.#core.releaseQuietly(handle);
      throw cancellationError(resigned, `the campaign for ${this.name}`);
    }
    this.#handle = handle;
    this.#term = handle;
    return handle;
  }

  /**
   * Campaigns with `value`, runs a function while this candidate leads, and campaigns again whenever leadership is
   * lost. Each term has a new handle with a higher token. Its `signal` is aborted when the term is lost, the `signal`
   * option is aborted or the client closes. `lead` waits for the function before it resigns or campaigns again, but
   * after a loss another process may already be leading.
   *
   * If the function ends while it still leads, `lead` resigns and settles like the function. After a loss, its
   * outcome is only logged. A failed campaign is retried with backoff, so `lead` outlasts an outage of any length.
   * Each call is a separate candidate, which `resign` does not affect (HF-11.45).
   *
   * @throws `CANCELLED` or `CLOSED` if `signal` is aborted or the client closes outside a term.
   * @throws The error of a campaign that is invalid, is not permitted or has reached its `waitMs`.
   */
  lead<T>(value: string, fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  lead<T>(value: string, options: CampaignOptions, fn: (handle: Handle) => T | Promise<T>): Promise<T>;
  async lead<T>(value: string, ...args: BlockArguments<CampaignOptions, (handle: Handle) => T | Promise<T>>): Promise<T> {
    checkValue("value", value, STRING);
    const [options, fn] = blockArguments("lead(value, options, fn)", args);
    const merged = mergeOptions(this.defaults, checkOptions(options, schemas.CAMPAIGN));
    const claim = { name: this.name, mode: "exclusive" } as const;
    return await holdAcrossLosses(this.#core, claim, { ...merged, metadata: value, cached: false }, (handle) => {
      this.#term = handle;
      return fn(handle);
    });
  }

  /**
   * Changes the value of the term that this object has won with `campaign` or `lead`. The token stays the same, and
   * observers see the new value (HF-5.7).
   *
   * @throws `NOT_HOLDER` if this object does not lead, or `LostError` if its term was lost.
   */
  async proclaim(value: string, options: CancelOptions = {}): Promise<void> {
    checkValue("value", value, STRING);
    const { signal } = checkOptions(options, schemas.CANCELLABLE);
    if (this.#term === undefined || this.#term.released) {
      const hint = "call proclaim on the object whose campaign or lead has won";
      throw new HoldfastError("NOT_HOLDER", `cannot proclaim a value: this object does not lead ${this.name}`, { hint });
    }
    await setMetadata(this.#core, this.#term, value, signal);
  }

  /**
   * Withdraws this object's pending campaigns, which reject with `CANCELLED`, and releases the leadership won by its
   * last one (HF-11.38). Does nothing if there is neither.
   */
  async resign(): Promise<void> {
    this.#candidacy.abort(new Error("the candidate resigned"));
    this.#candidacy = new AbortController();
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.release();
  }

  /** Returns the current leader, or undefined if there is none. */
  async leader(options: ReadOptions = {}): Promise<Leader | undefined> {
    return await leaders.leader(this.#core, this.name, options);
  }

  /** Returns the values of the waiting candidates in queue order, up to 1,000. The leader is not among them. */
  async candidates(options: ReadOptions = {}): Promise<string[]> {
    return await leaders.candidates(this.#core, this.name, options);
  }

  /**
   * Yields the current leader, and then each new leader or value. If a leader leaves without a successor, it yields
   * a `Leader` whose `vacant` is true. Short-lived states may be skipped (HF-11.46).
   */
  observe(options: CancelOptions = {}): AsyncGenerator<Leader, void, undefined> {
    return this.#core.processRef.whileReading(leaders.observe(this.#core, this.name, options));
  }
}
