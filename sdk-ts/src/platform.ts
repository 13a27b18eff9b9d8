/** What the client needs of the place it runs in. */
import type { Transport as ConnectTransport } from "@connectrpc/connect";

import type { Clock } from "./clock.js";

/**
 * The kinds of connections to a node. Renewals and the events of the session, which are small and read at
 * once, have one that nothing else can block; reads and watches share another; batches have a third.
 */
export type Via = "control" | "data" | "batch";

/** The connections to one node. */
export interface Wire {
  transport(via: Via): ConnectTransport;
  /** Connect, as far as that can be done ahead of a call; if it fails the call will tell. */
  connected(via: Via): Promise<unknown>;
  /**
   * Give up the connections of a kind; the next call makes new ones, and resolves the name again. Calls
   * under way go on over the old ones.
   */
  redial(via: Via): void;
  close(): void;
}

/** Carries a value along with a line of work, if the platform can. */
export interface Ambient<T> {
  get(): T | undefined;
  run<R>(value: T | undefined, fn: () => R): R;
}

export interface Platform {
  readonly clock: Clock;
  /** Run a function when everything that is ready now has had its turn. */
  soon(fn: () => void): void;
  connect(base: string): Wire;
  ambient<T>(): Ambient<T>;
  /** Registers a hook for the natural exit of the process, and returns a function that removes it. Absent in browsers. */
  onExit?(hook: () => void): () => void;
}

/** A random name that is never made twice. */
export function nonce(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");
}
