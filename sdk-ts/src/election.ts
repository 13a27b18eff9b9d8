/** Elections: one leader among those who campaign. */
import type { Core } from "./core.js";
import type { Handle } from "./handle.js";
import { type AcquireOptions, joined, type ReadOptions } from "./options.js";
import * as reads from "./reads.js";
import type { Leader } from "./types.js";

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
    private readonly defaults: AcquireOptions,
  ) {}

  /** Wait until this client leads, and announce a value. Lead while the handle is held. */
  async campaign(
    value = "",
    options: Omit<AcquireOptions, "metadata" | "reentrant"> = {},
  ): Promise<Handle> {
    this.#lead = await this.core.acquire([{ name: this.name, mode: "exclusive" }], {
      ...joined(this.defaults, options),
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
