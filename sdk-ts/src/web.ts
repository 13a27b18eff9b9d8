/**
 * The client of Holdfast for browsers, over fetch.
 *
 * Browsers have no async context, so a nested acquire needs `{ parent: handle }` (HF-11.5).
 * A hidden page is slowed down by browsers, to a turn a minute; hold locks in a worker, or
 * with a ttl of some minutes.
 *
 * @module
 */
import { createConnectTransport } from "@connectrpc/connect-web";

import { Client } from "./client.js";
import { leapClock } from "./clock.js";
import { Core } from "./core.js";
import { type ClientOptions, configOf } from "./options.js";
import type { Platform } from "./platform.js";
import * as schemas from "./schemas.js";
import { checkOptions } from "./validate.js";

export * from "./public.js";

/** Creates a client, which connects on first use. Throws `INVALID_ARGUMENT` for an unknown or invalid option. */
export function createClient(options: ClientOptions): Client {
  return new Client(new Core(configOf(checkOptions(options, schemas.CLIENT)), webPlatform()));
}

/** Connections are the browser's own: with HTTP/2 all calls share one, and none blocks another. */
function webPlatform(): Platform {
  return {
    clock: leapClock(),
    soon: turns(),
    connect: (base) => {
      const transport = createConnectTransport({ baseUrl: base, useBinaryFormat: true, fetch: abortable });
      return {
        transport: () => transport,
        connected: () => Promise.resolve(),
        redial: () => undefined,
        close: () => undefined,
      };
    },
    ambient: () => ({ get: () => undefined, run: (_, fn) => fn() }),
  };
}

/** Follows no redirect. Connect would ask for `redirect: "error"`, and with that the fetch of Node 20
 * no longer hears an abort once garbage was collected. */
const abortable: typeof fetch = (url, init) => fetch(url, { ...init, redirect: "manual" });

/** A turn of the event loop for each function; timers would be slowed down. */
function turns(): (fn: () => void) => void {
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
