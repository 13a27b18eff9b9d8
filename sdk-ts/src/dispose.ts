/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `await using` looks for a method under `Symbol.asyncDispose`. Node has the symbol since 20.5; where it
 * is missing, as in older browsers, it is made here, and compiled `await using` finds it.
 */
const symbols = Symbol as { asyncDispose?: symbol };
if (symbols.asyncDispose === undefined) {
  Object.defineProperty(Symbol, "asyncDispose", { value: Symbol.for("Symbol.asyncDispose") });
}

/** The method that `await using` calls. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose;
