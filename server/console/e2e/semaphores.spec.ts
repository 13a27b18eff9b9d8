import { expect } from "@playwright/test";
import { navigate, panel, test } from "./support/fixtures";
import { openClient } from "./support/workload";

test("a semaphore shows its permits, and an owner that waits for its own", async ({ page, cluster, signIn }) => {
  const encoder = await openClient(cluster, "permits", "encoder", { permits: 3 });
  const trainer = await openClient(cluster, "permits", "trainer", { permits: 3 });
  await encoder.acquire("gpus");
  await trainer.acquire("gpus");
  expect((await trainer.acquire("gpus", { take: 3 })).outcome).toBe("OUTCOME_DEADLOCK_VICTIM");
  await trainer.acquire("gpus", { take: 2 });

  await signIn("operator", "?ns=permits");
  await navigate(page, "Locks");
  await page.getByRole("row", { name: "2 of 3 permits" }).getByRole("link", { name: "gpus" }).click();
  await expect(panel(page, "Holders")).toContainText("2 of 3 permits taken");
  await expect(panel(page, "Queue").locator("tbody tr")).toHaveText([/trainer.*2 permits/]);

  await navigate(page, "Wait-for graph");
  await expect(page.locator(".graph-node")).toHaveCount(2);

  await navigate(page, "Deadlocks");
  await expect(panel(page, "Cycle")).toContainText("more permits of gpus than exist");
});
