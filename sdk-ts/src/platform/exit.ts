/** Runs hooks when a Node process or worker thread has nothing left to do. All clients share one listener. */
import { unmocked } from "./timers.js";

/** `setImmediate` as it was before any test mocked it. */
export const defer: (fn: () => void) => void = unmocked("setImmediate");

const hooks = new Set<() => void>();
let deferred = false;

/**
 * The application's own `beforeExit` listeners may start work that needs its locks. The first event therefore
 * only restarts the event loop, and the hooks run when it has drained again.
 */
function beforeExit(): void {
  deferred = !deferred;
  if (deferred) {
    defer(() => undefined);
    return;
  }
  for (const hook of [...hooks]) {
    remove(hook);
    hook();
  }
}

function remove(hook: () => void): void {
  hooks.delete(hook);
  if (hooks.size > 0) return;
  process.off("beforeExit", beforeExit);
  deferred = false;
}

/** Registers a hook that runs at most once. Returns a function that removes it. */
export function onExit(hook: () => void): () => void {
  if (hooks.size === 0) process.on("beforeExit", beforeExit);
  hooks.add(hook);
  return () => remove(hook);
}
