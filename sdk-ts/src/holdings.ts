/**
 * Finding holds. A session may have 100,000, and one owner all of them: so an acquire looks only at those
 * with one of its names, and a timer at the one that runs out first.
 */
import type { Hold } from "./hold.js";
import type { Claim } from "./types.js";

/** The holds of one owner. */
export class Holdings {
  /** What each began with: a grant may drop names, but gets no others (HF-5.2). */
  readonly #claims = new Map<Hold, readonly Claim[]>();
  readonly #byName = new Map<string, Set<Hold>>();

  add(hold: Hold): void {
    this.#claims.set(hold, hold.claims);
    for (const { name } of hold.claims) {
      this.#byName.set(name, (this.#byName.get(name) ?? new Set<Hold>()).add(hold));
    }
  }

  delete(hold: Hold): void {
    for (const { name } of this.#claims.get(hold) ?? []) {
      const those = this.#byName.get(name);
      if (those?.delete(hold) && those.size === 0) this.#byName.delete(name);
    }
    this.#claims.delete(hold);
  }

  /** The holds that may cover the claims: those with the rarest of their names. */
  candidates(claims: readonly Claim[]): Hold[] {
    let rarest: Set<Hold> | undefined;
    for (const { name } of claims) {
      const those = this.#byName.get(name);
      if (those === undefined) return [];
      if (rarest === undefined || those.size < rarest.size) rarest = those;
    }
    return [...(rarest ?? [])];
  }
}

/** The holds that have deadlines of their own, in a binary heap: the first runs out first. */
export class TimedHolds {
  readonly #heap: Hold[] = [];
  readonly #places = new Map<Hold, number>();

  get size(): number {
    return this.#heap.length;
  }

  first(): Hold | undefined {
    return this.#heap[0];
  }

  /** Add a hold, or move one whose deadlines have changed. */
  put(hold: Hold): void {
    this.#sift(hold, this.#places.get(hold) ?? this.#heap.length);
  }

  delete(hold: Hold): void {
    const place = this.#places.get(hold);
    if (place === undefined) return;
    this.#places.delete(hold);
    const last = this.#heap.pop();
    if (last !== undefined && last !== hold) this.#sift(last, place);
  }

  /** Put a hold where it belongs, up or down from a place that is free for it. */
  #sift(hold: Hold, from: number): void {
    const own = hold.runsOut();
    let free = from;
    while (free > 0 && own < this.#at((free - 1) >> 1)) free = this.#move((free - 1) >> 1, free);
    for (;;) {
      const left = 2 * free + 1;
      const child = this.#at(left + 1) < this.#at(left) ? left + 1 : left;
      if (own <= this.#at(child)) break;
      free = this.#move(child, free);
    }
    this.#set(free, hold);
  }

  /** When the hold at a place runs out; never if there is none. */
  #at(place: number): number {
    return this.#heap[place]?.runsOut() ?? Infinity;
  }

  /** Move a hold, and return the place that it leaves free. */
  #move(from: number, to: number): number {
    this.#set(to, this.#heap[from] as Hold);
    return from;
  }

  #set(place: number, hold: Hold): void {
    this.#heap[place] = hold;
    this.#places.set(hold, place);
  }
}
