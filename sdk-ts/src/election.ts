/** Elections: one leader among those who campaign. */
import type { Core } from "./core.js";
import type { Handle } from "./handle.js";
import { type CampaignOptions, joined, type ReadOptions } from "./options.js";
import * as reads from "./reads.js";
import * as schemas from "./schemas.js";
import type { Leader } from "./types.js";
import { checkOptions, checkValue, STRING } from "./validate.js";

/**
 * Elects one leader among those who campaign under a name: the holder of the lock of that name. What
 * it announces is the metadata of its grant.
 */
export class Election {
  #lead: Handle | undefined;

  /** @internal */
  constructor(
    private readonly core: Core,
    readonly name: string,
    private readonly defaults: CampaignOptions,
  ) {}

  /**
   * Waits until this candidate leads, and announces a value. It leads while the handle is held. A campaign
   * is never reentrant: it also waits for a leader in the same client or scope (HF-11.5).
   */
  async campaign(value = "", options: CampaignOptions = {}): Promise<Handle> {
    checkValue("value", value, STRING);
    this.#lead = await this.core.acquire([{ name: this.name, mode: "exclusive" }], {
      ...joined(this.defaults, checkOptions(options, schemas.CAMPAIGN)),
      metadata: value,
      reentrant: false,
    });
    return this.#lead;
  }

  /** Give leadership up, if this client has it through this election; the next one leads. */
  async resign(): Promise<void> {
    const lead = this.#lead;
    this.#lead = undefined;
    await lead?.release();
  }

  /** Who leads; undefined if nobody does. */
  async leader(options: ReadOptions = {}): Promise<Leader | undefined> {
    return await reads.leader(this.core, this.name, options);
  }

  /** The present leader and then each new one. It may skip those that led for a moment. */
  observe(
    options: { signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<Leader, void, undefined> {
    return this.core.keepAlive.whileReading(reads.observe(this.core, this.name, options));
  }
}
