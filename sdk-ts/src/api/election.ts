/** Leader election on top of an exclusive lock. */
import { cancellationError, Deadline } from "../platform/abort.js";
import type { Leader } from "../types.js";
import { checkOptions, checkValue, STRING } from "../validate.js";
import type { Core } from "./core.js";
import type { Handle } from "./interfaces.js";
import { type CampaignOptions, mergeOptions, type ReadOptions } from "./options.js";
import * as reads from "./reads.js";
import * as schemas from "./schemas.js";

/**
 * Elects one leader among the candidates that campaign under the same name. The leader is the
 * holder of the lock with that name, and its announced value is the grant's metadata.
 */
export class Election {
  #handle: Handle | undefined;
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
      .acquire({ claims }, { ...merged, signal: either.signal, metadata: value, background: true })
      .finally(() => either.dispose());
    if (resigned.aborted) {
      await this.#core.releaseQuietly(handle);
      throw cancellationError(resigned, `the campaign for ${this.name}`);
    }
    this.#handle = handle;
    return handle;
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
    return await reads.leader(this.#core, this.name, options);
  }

  /** Yields the current leader and then each new one. Short-lived leaders may be skipped. */
  observe(options: { signal?: AbortSignal | undefined } = {}): AsyncGenerator<Leader, void, undefined> {
    return this.#core.processRef.whileReading(reads.observe(this.#core, this.name, options));
  }
}
