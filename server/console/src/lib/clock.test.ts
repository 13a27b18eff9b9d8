import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ListOutagesResponseSchema } from "@gen/history_pb";
import { expect, test } from "@playwright/test";
import { dateAge } from "./clock";

test("an age is dated across the outages that it spans, whatever the browser's clock says", () => {
  const clock = create(ListOutagesResponseSchema, {
    outages: [{ timeMs: 5000n, duration: { seconds: 180n } }],
    completeSinceMs: 2000n,
    newestTime: timestampFromMs(1_189_000),
    newestTimeMs: 9000n,
  });
  const read = { readAt: 77_000, clusterMs: 10_000n };
  expect(dateAge(500, read, clock)).toEqual({ start: 1_189_500, elapsed: 500, exact: true });
  expect(dateAge(5000, read, clock)).toEqual({ start: 1_005_000, elapsed: 185_000, exact: true });
  expect(dateAge(9000, read, clock)).toEqual({ start: 1_001_000, elapsed: 189_000, exact: false });
  expect(dateAge(9000, read)).toEqual({ start: 68_000, elapsed: 9000, exact: false });
});
