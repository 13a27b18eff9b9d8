import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { ListOutagesResponse } from "@gen/history_pb";
import { millis } from "./format";

/** When a response was read, by the browser's clock and in cluster time. */
export interface ReadTime {
  readAt: number;
  clusterMs?: bigint;
}

/**
 * Turns an age, which is in cluster time and leaves out outages, into a real start and length (HF-20.8).
 * Unless the result is `exact`, it may lack outages, so the start may be earlier.
 */
export function dateAge(ageMs: number, { readAt, clusterMs }: ReadTime, clock?: ListOutagesResponse) {
  if (!clock?.newestTime || clusterMs === undefined) return { start: readAt - ageMs, elapsed: ageMs, exact: false };
  const began = Number(clusterMs) - ageMs;
  const downtimeBefore = (end: bigint) =>
    clock.outages
      .filter(({ timeMs }) => began <= timeMs && timeMs < end)
      .reduce((sum, { duration }) => sum + millis(duration), 0);
  const sinceBegan = Number(clock.newestTimeMs) - began + downtimeBefore(clock.newestTimeMs + 1n);
  return {
    start: timestampMs(clock.newestTime) - sinceBegan,
    elapsed: ageMs + downtimeBefore(clusterMs),
    exact: began >= clock.completeSinceMs,
  };
}
