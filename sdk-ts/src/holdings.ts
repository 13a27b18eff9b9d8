/**
 * Indexes over holds. One owner may have 100,000 holds, so neither an acquire nor a deadline check
 * can afford to scan them all.
 */
import type { Hold } from "./hold.js";
import type { Claim } from "./types.js";

/** The holds of one owner, indexed by lock name. */
export class Holdings {
  /**
   * The claims under which each hold was indexed. A grant can drop names but never gain any
   * (HF-5.2).
   */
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

  /** Returns a superset of the holds that cover `claims`, using the name with the fewest holds. */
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

/** A binary min-heap of the holds that have a lease or a maximum hold time, ordered by expiry. */
export class TimedHolds {
  readonly #heap: Hold[] = [];
  readonly #places = new Map<Hold, number>();

  get size(): number {
    return this.#heap.length;
  }

  first(): Hold | undefined {
    return this.#heap[0];
  }

  /** Inserts a hold, or repositions it after its expiry has changed. */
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

  /** Sifts the hole at index `from` up or down until `hold` fits, and stores the hold there. */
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

  /** Returns the expiry at an index, or Infinity past the end of the heap. */
  #at(place: number): number {
    return this.#heap[place]?.runsOut() ?? Infinity;
  }

  /** Moves an entry and returns the vacated index. */
  #move(from: number, to: number): number {
    this.#set(to, this.#heap[from] as Hold);
    return from;
  }

  #set(place: number, hold: Hold): void {
    this.#heap[place] = hold;
    this.#places.set(hold, place);
  }
}
