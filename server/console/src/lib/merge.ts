/** Applies the additions and removals that led from `base` to `mine` to the list `theirs`. */
export function mergeLists<T>(base: T[], mine: T[], theirs: T[], key: (item: T) => string): T[] {
  const [inBase, inMine, inTheirs] = [base, mine, theirs].map((list) => new Set(list.map(key)));
  return [
    ...theirs.filter((item) => inMine?.has(key(item)) || !inBase?.has(key(item))),
    ...mine.filter((item) => !inBase?.has(key(item)) && !inTheirs?.has(key(item))),
  ];
}

/** Reports whether both sides have replaced or removed the same item. A merge then has the replacements of both. */
export function changedSameItem<T>(base: T[], mine: T[], theirs: T[], key: (item: T) => string): boolean {
  const kept = new Set([...mine, ...theirs].map(key));
  return base.some((item) => !kept.has(key(item)));
}
