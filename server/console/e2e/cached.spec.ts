import { expect } from "@playwright/test";
import { navigate, panel, test } from "./support/fixtures";
import { openClient } from "./support/workload";

test("a cached grant is marked, and is not timed as a hold", async ({ page, cluster, signIn }) => {
  const { sessionId, acquire } = await openClient(cluster, "caching", "ledger");
  const { grant } = await acquire("account", { cached: true });
  await cluster.call("LockService/Release", { sessionId, grantId: grant.id, requestId: 1000 }, "worker");
  await acquire("account", { cached: true });
  await acquire("report", { owner: "other" }); // an acquire by the same owner would clear the mark

  await signIn("operator", "?ns=caching");
  const longest = panel(page, "Longest holders").locator("tbody tr");
  await expect(longest).toHaveText([/^accountCached.*Holding/, /^reportledger.*Holding/]);

  await navigate(page, "Locks");
  await expect(page.getByRole("row", { name: "report Exclusive" })).not.toContainText("Cached");
  await page.getByRole("row", { name: "Exclusive Cached" }).getByRole("link", { name: "account" }).click();
  await expect(panel(page, "Holders").locator("tbody tr")).toHaveText([/ledger.*accountExclusiveCached/]);
  await expect(panel(page, "Timeline").locator('td[data-label="Duration"]')).toHaveText([/^Cached /, /^Cached /]);
  await expect(page.locator(".timeline-hold[data-cached]")).toHaveCount(2);
  await expect(panel(page, "Percentiles").locator('td[data-label="Count"]')).toHaveText(["0", "0", "1"]);

  await panel(page, "Holders").getByRole("link", { name: "ledger" }).click();
  await expect(panel(page, "Grants").locator("tbody tr")).toHaveText([
    /^accountExclusiveCached/,
    /^reportExclusive(?!Cached)/,
  ]);
});
