import { expect, test } from "@playwright/test";
import { formatBytes, formatDuration, printable } from "./format";

test("formatDuration uses at most two adjacent units", () => {
  const durations = [undefined, 0, 999, 1250, 59_999, 60_000, 61_000, 3_601_000, 90_060_000];
  expect(durations.map(formatDuration)).toEqual(["–", "0s", "999ms", "1.2s", "59s", "1m", "1m 1s", "1h", "1d 1h"]);
});

test("formatBytes uses binary units", () => {
  expect([0, 1023, 1536, 2n ** 30n].map(formatBytes)).toEqual(["0 B", "1023 B", "1.5 KiB", "1 GiB"]);
});

test("printable reveals invisible characters and keeps other scripts", () => {
  expect(printable("a\u202eb\u200b/注文")).toBe("a\\u{202e}b\\u{200b}/注文");
});
