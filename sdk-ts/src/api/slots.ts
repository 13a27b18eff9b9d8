/** Numbered permits (HF-27.10). */
import { type HoldfastError, invalidArgument } from "../errors.js";
import type { Claim } from "../types.js";

/** Returns an error if a numbered claim was granted without slots, because an older server ignored the request for them. */
export function missingSlots(requested: readonly Claim[], granted: readonly Claim[]): HoldfastError | undefined {
  const claim = requested.find(({ name, numbered }) => numbered && !granted.some((g) => g.name === name && g.slots?.length));
  if (claim === undefined) return undefined;
  const message = `${claim.name} was granted without slots, because the server is too old for numbered permits`;
  return invalidArgument("numbered", message, { hint: "upgrade the cluster" });
}
