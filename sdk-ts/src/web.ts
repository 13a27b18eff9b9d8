/**
 * The Holdfast client for browsers, built on `fetch`.
 *
 * Browsers have no async context, so a nested acquire needs `{ parent: handle }` (HF-11.5). They
 * also throttle timers in hidden tabs to as little as once a minute, which delays renewals. Hold
 * locks in a worker, or use a TTL of several minutes.
 *
 * @module
 */
import { createConnectTransport } from "@connectrpc/connect-web";

import { Client } from "./client.js";
import { suspendDetectingClock } from "./clock.js";
import { Core } from "./core.js";
import { type ClientOptions, resolveConfig } from "./options.js";
import type { Platform } from "./platform.js";
import * as schemas from "./schemas.js";
import { checkOptions } from "./validate.js";

export * from "./public.js";

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: ClientOptions): Client {
  return new Client(new Core(resolveConfig(checkOptions(options, schemas.CLIENT)), webPlatform()));
}

/**
 * Returns the browser platform. The browser manages connections, so all channels share one
 * transport.
 */
function webPlatform(): Platform {
  return {
    clock: suspendDetectingClock(),
    defer: macrotaskScheduler(),
    connect: (baseUrl) => {
      const transport = createConnectTransport({ baseUrl, useBinaryFormat: true, fetch: abortableFetch });
      return {
        transport: () => transport,
        connected: () => Promise.resolve(),
        redial: () => undefined,
        close: () => undefined,
      };
    },
    createContext: () => ({ get: () => undefined, run: (_, fn) => fn() }),
  };
}

/**
 * A `fetch` that does not follow redirects. Connect would set `redirect: "error"`, which makes Node
 * 20's `fetch` ignore aborts after a garbage collection.
 */
const abortableFetch: typeof fetch = (url, init) => fetch(url, { ...init, redirect: "manual" });

/** Returns a `setImmediate` substitute. It uses a `MessageChannel` because browsers throttle timers. */
function macrotaskScheduler(): (fn: () => void) => void {
  const ready: (() => void)[] = [];
  const channel = new MessageChannel();
  const next = (): void => {
    // Outside browsers, a port with a listener keeps the process alive.
    if (ready.length === 1) channel.port1.removeEventListener("message", next);
    ready.shift()?.();
  };
  return (fn) => {
    channel.port1.addEventListener("message", next);
    channel.port1.start();
    ready.push(fn);
    channel.port2.postMessage(undefined);
  };
}
