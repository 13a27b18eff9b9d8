/** Declared claims, with which the server avoids deadlocks between jobs (HF-11.28). */
import { type AsyncContext, newNonce } from "../platform/platform.js";
import type { Claim } from "../types.js";
import { checkValue, FUNCTION } from "../validate.js";
import { checkEagerFunction } from "./lazy.js";

/** One call of `Declaration.run`. Timers and promises that it left behind still carry it after it has ended. */
export interface DeclarationScope {
  declaration: Declaration | undefined;
}

/**
 * The most that one run of a job holds at a time. Create one for each run with `client.declare`, because
 * concurrent runs that share it count as one job. It needs no cleanup.
 *
 * It applies to the acquires inside `run`, to those that pass it as `declaration`, and to those in their blocks.
 * Declarations do not nest: inside another one, the outer one applies. Detached acquires ignore `run`.
 */
export class Declaration {
  /** @internal */
  readonly id = newNonce();

  /** @internal */
  constructor(
    private readonly context: AsyncContext<DeclarationScope>,
    /** The declared names, with their modes and permits. */
    readonly claims: readonly Claim[],
  ) {}

  /**
   * Runs a function under the declaration. The function must release its own locks. Browsers have no async
   * context, and pass `{ declaration }` to each acquire instead.
   */
  async run<T>(fn: () => T | Promise<T>): Promise<T> {
    checkValue("fn", fn, FUNCTION);
    checkEagerFunction(fn);
    const scope: DeclarationScope = { declaration: this.context.get()?.declaration ?? this };
    try {
      return await this.context.run(scope, fn);
    } finally {
      scope.declaration = undefined;
    }
  }
}
