/**
 * Indexes over holds. One owner may have 100,000 holds, so neither an acquire nor a deadline check
 * can afford to scan them all.
 */
import type { Claim } from "../types.js";

/** The holds of one owner, indexed by lock name. */
export class NameIndex<H extends { readonly claims: readonly Claim[] }> {
  /** The claims under which each hold was indexed. A grant can drop names but never gain any (HF-5.2). */
  readonly #claims = new Map<H, readonly Claim[]>();
  readonly #byName = new Map<string, Set<H>>();

  get size(): number {
    return this.#claims.size;
  }

  add(hold: H): void {
    this.#claims.set(hold, hold.claims);
    for (const { name } of hold.claims) {
      this.#byName.set(name, (this.#byName.get(name) ?? new Set<H>()).add(hold));
    }
  }

  delete(hold: H): void {
    for (const { name } of this.#claims.get(hold) ?? []) {
      const holds = this.#byName.get(name);
      if (holds?.delete(hold) && holds.size === 0) this.#byName.delete(name);
    }
    this.#claims.delete(hold);
  }

  /** Returns a superset of the holds that cover `claims`, using the name with the fewest holds. */
  candidates(claims: readonly Claim[]): H[] {
    let smallest: Set<H> | undefined;
    for (const { name } of claims) {
      const holds = this.#byName.get(name);
      if (holds === undefined) return [];
      if (smallest === undefined || holds.size < smallest.size) smallest = holds;
    }
    return [...(smallest ?? [])];
  }
}

/** A binary min-heap of the holds that have a lease or a maximum hold time, ordered by expiry. */
export class ExpiryHeap<H extends { expiresAt(): number }> {
  readonly #heap: H[] = [];
  readonly #indexes = new Map<H, number>();

  get size(): number {
    return this.#heap.length;
  }

  peek(): H | undefined {
    return this.#heap[0];
  }

  /** Inserts a hold, or repositions it after its expiry has changed. */
  upsert(hold: H): void {
    this.#sift(hold, this.#indexes.get(hold) ?? this.#heap.length);
  }

  delete(hold: H): void {
    const index = this.#indexes.get(hold);
    if (index === undefined) return;
    this.#indexes.delete(hold);
    const last = this.#heap.pop();
    if (last !== undefined && last !== hold) this.#sift(last, index);
  }

  /** Sifts the hole at index `from` up or down until `hold` fits, and stores the hold there. */
  #sift(hold: H, from: number): void {
    const expiry = hold.expiresAt();
    let hole = from;
    while (hole > 0 && expiry < this.#expiryAt((hole - 1) >> 1)) hole = this.#move((hole - 1) >> 1, hole);
    for (;;) {
      const left = 2 * hole + 1;
      const child = this.#expiryAt(left + 1) < this.#expiryAt(left) ? left + 1 : left;
      if (expiry <= this.#expiryAt(child)) break;
      hole = this.#move(child, hole);
    }
    this.#set(hole, hold);
  }

  /** Returns the expiry at an index, or Infinity past the end of the heap. */
  #expiryAt(index: number): number {
    return this.#heap[index]?.expiresAt() ?? Infinity;
  }

  /** Moves an entry and returns the vacated index. */
  #move(from: number, to: number): number {
    this.#set(to, this.#heap[from] as H);
    return from;
  }

  #set(index: number, hold: H): void {
    this.#heap[index] = hold;
    this.#indexes.set(hold, index);
  }
}
