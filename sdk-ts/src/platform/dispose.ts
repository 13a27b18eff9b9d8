/// <reference lib="esnext.disposable" preserve="true" />
/** Polyfills `Symbol.asyncDispose` so that transpiled `await using` works in browsers that lack it. */
const symbols = Symbol as { asyncDispose?: symbol };
if (symbols.asyncDispose === undefined) {
  Object.defineProperty(Symbol, "asyncDispose", { value: Symbol.for("Symbol.asyncDispose") });
}

/** The key of the method that `await using` calls. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose;
