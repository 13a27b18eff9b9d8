/** The browser platform, built on `fetch`. */
import { createConnectTransport } from "@connectrpc/connect-web";

import { suspendDetectingClock } from "./clock.js";
import type { Platform } from "./platform.js";
import { unmocked } from "./timers.js";

const setImmediate = "setImmediate" in globalThis ? unmocked("setImmediate") : undefined;

/** Returns the browser platform. The browser manages connections, so all channels share one transport. */
export function webPlatform(): Platform {
  // The rest of the URL may contain secrets. Edge runtimes have no location.
  const host = (globalThis as { location?: { host: string } }).location?.host;
  return {
    clock: suspendDetectingClock(),
    metadata: host ? `browser, ${host.slice(0, 64)}` : "web, unknown host",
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

/** Returns `setImmediate` or a substitute, which uses a `MessageChannel` because browsers throttle timers. */
function macrotaskScheduler(): (fn: () => void) => void {
  // Node delivers up to 1,000 messages of a port in a row, so a channel would not let I/O run there.
  if (setImmediate !== undefined) return (fn) => void setImmediate(fn);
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
