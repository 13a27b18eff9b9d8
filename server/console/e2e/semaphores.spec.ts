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

test("a lock's page shows slots, and the owners of a group's partitions", async ({ page, cluster, signIn }) => {
  const ann = await openClient(cluster, "pools", "ann");
  const bob = await openClient(cluster, "pools", "bob");
  await ann.acquire("phones", { permits: 3, take: 2, numbered: true, slots: [2] });
  for (const member of [ann, bob]) await member.acquire("jobs/members", { permits: 4 });
  for (const partition of [0, 3]) await ann.acquire(`jobs/parts/${partition}`);
  await bob.acquire("jobs/parts/1");

  await signIn("operator", "?ns=pools");
  await navigate(page, "Locks");
  await page.getByRole("link", { name: "phones" }).first().click();
  await expect(panel(page, "Holders").locator('td[data-label="Slots"]')).toHaveText("0, 2");

  await navigate(page, "Locks");
  await page.getByRole("link", { name: "jobs", exact: true }).click();
  await expect(panel(page, "Partitions")).toContainText("4 partitions, 2 members");
  await expect(panel(page, "Partitions").locator("tbody tr")).toHaveText([/ann.*20, 3$/, /bob.*11$/, /No owner12$/]);
});
