/** Keeps work from escaping its block (HF-11.36). */
import { invalidArgument } from "../errors.js";
import { hasMethod } from "../validate.js";

interface Emitter {
  listenerCount(event: string): number;
}

const HINT = "consume it inside the function, or acquire the lock inside the generator and release it in a finally block";

/** Throws `INVALID_ARGUMENT` for a generator function, whose body would run after the block has ended. */
export function checkEagerFunction(fn: unknown): void {
  if (!Object.prototype.toString.call(fn).endsWith("GeneratorFunction]")) return;
  throw invalidArgument("fn", `a generator function would run after its block has ended: ${HINT}`, { hint: HINT });
}

/** Returns the result of a block, or rejects with `INVALID_ARGUMENT` if it is, or lists, work that is still to be done. */
export async function checkEagerResult<T>(result: T): Promise<T> {
  const values: unknown[] = Array.isArray(result) ? result : [result];
  if (values.some(isLazy)) {
    const message = `it returned an iterator, stream or observable, which would be read after its block has ended: ${HINT}`;
    throw invalidArgument("fn", message, { hint: HINT });
  }
  const promises = values.filter(isPromise);
  if (promises.length > 0 && (await Promise.all(promises.map(isPending))).includes(true)) {
    const hint = "await them inside the function, as with Promise.all";
    throw invalidArgument("fn", `it returned pending promises, whose work would outlast its block: ${hint}`, { hint });
  }
  return result;
}

function isLazy(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  // A writable stream, such as a socket, has no work of its own unless another stream is being piped into it.
  if (hasMethod(value, "write")) return hasMethod(value, "listenerCount") && (value as Emitter).listenerCount("unpipe") > 0;
  const iterator = hasMethod(value, "next") && Symbol.iterator in value;
  const stream = Symbol.asyncIterator in value || hasMethod(value, "getReader");
  const observable = hasMethod(value, "subscribe") && hasMethod(value, "pipe");
  return iterator || stream || observable;
}

/** Accepts the promises of any realm, but no other thenable, whose `then` might start its work. */
function isPromise(value: unknown): value is Promise<unknown> {
  return hasMethod(value, "then") && Object.prototype.toString.call(value) === "[object Promise]";
}

function isPending(promise: Promise<unknown>): Promise<boolean> {
  // Reactions run in order, and those of a settled promise are queued at once. `race` would delay a foreign promise.
  return new Promise((resolve) => {
    const settled = (): void => resolve(false);
    promise.then(settled, settled);
    void Promise.resolve().then(() => resolve(true));
  });
}
