/** Keeps work from escaping its block (HF-11.36). */
import { invalidArgument } from "../errors.js";
import { hasMethod } from "../validate.js";

const HINT = "consume it inside the function, or acquire the lock inside the generator and release it in a finally block";

/** Throws `INVALID_ARGUMENT` for a generator function, whose body would run after the block has ended. */
export function checkEagerFunction(fn: unknown): void {
  if (!Object.prototype.toString.call(fn).endsWith("GeneratorFunction]")) return;
  throw invalidArgument("fn", `a generator function would run after its block has ended: ${HINT}`, { hint: HINT });
}

/** Returns the result of a block, or throws `INVALID_ARGUMENT` if it does its work only when it is read. */
export function checkEagerResult<T>(result: T): T {
  if (typeof result !== "object" || result === null) return result;
  const iterator = hasMethod(result, "next") && Symbol.iterator in result;
  const stream = (Symbol.asyncIterator in result || hasMethod(result, "getReader")) && !hasMethod(result, "write"); // not a socket
  const observable = hasMethod(result, "subscribe") && hasMethod(result, "pipe");
  if (!iterator && !stream && !observable) return result;
  const message = `it returned an iterator, stream or observable, which would be read after its block has ended: ${HINT}`;
  throw invalidArgument("fn", message, { hint: HINT });
}
