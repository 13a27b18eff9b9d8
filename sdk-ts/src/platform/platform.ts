/** The interface that hides the differences between Node and browsers. */
import type { Transport as ConnectTransport } from "@connectrpc/connect";

import type { Clock } from "./clock.js";

/**
 * A class of traffic with its own connections, so that one class cannot block another.
 *
 * - `control`: session calls, the event stream and probes, all of which are small.
 * - `data`: reads, watches, admin calls and detached acquires.
 * - `batch`: `Execute` calls.
 */
export type Channel = "control" | "data" | "batch";

/** The connections to one endpoint. */
export interface ConnectionPool {
  transport(channel: Channel): ConnectTransport;
  /** Connects ahead of a call if the platform can. A failure is reported by the call that follows. */
  connected(channel: Channel): Promise<unknown>;
  /** Makes the next call on the channel open a new connection. Calls in flight finish on the old one. */
  redial(channel: Channel): void;
  close(): void;
}

/** Propagates a value through async calls. In browsers, `get` always returns undefined. */
export interface AsyncContext<T> {
  get(): T | undefined;
  run<R>(value: T | undefined, fn: () => R): R;
}

export interface Platform {
  readonly clock: Clock;
  /** The default session metadata (HF-11.19). */
  readonly metadata?: string;
  /** Runs `fn` in a macrotask, after all pending promise callbacks. */
  defer(fn: () => void): void;
  /** Returns the addresses of a DNS name, at least one, in the order in which to try them. Absent in browsers. */
  lookup?: ((name: string) => Promise<string[]>) | undefined;
  /** With `address`, the connections go there instead of to whatever the host name resolves to. */
  connect(baseUrl: string, address?: () => Promise<string>): ConnectionPool;
  createContext<T>(): AsyncContext<T>;
  /** Registers a hook for the natural exit of the process, and returns a function that removes it. Absent in browsers. */
  onExit?(hook: () => void): () => void;
}

/** Returns a random 128-bit idempotency key in hexadecimal. */
export function newNonce(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");
}
