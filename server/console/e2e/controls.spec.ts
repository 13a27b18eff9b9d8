import { expect } from "@playwright/test";
import { button, expectAccessible, navigate, panel, test } from "./support/fixtures";
import { openClient } from "./support/workload";

test("a name below a held lock is shown as covered", async ({ page, cluster, signIn }) => {
  await (await openClient(cluster, "cover", "reindexer")).acquire("orders");
  await signIn("operator", "locks/detail?ns=cover&name=orders/42");
  await expect(panel(page, "Covered by").locator("tbody tr")).toHaveText([/reindexer.*orders/]);
  await expect(page.getByRole("main")).not.toContainText("Nobody holds this name");
});

test("an operator freezes a lock, drains it and thaws it", async ({ page, cluster, signIn }) => {
  const holder = await openClient(cluster, "drain", "exporter");
  const waiter = await openClient(cluster, "drain", "invoicer");
  const { grant } = await holder.acquire("ledger", { minHold: "3600s" });
  await waiter.acquire("ledger");
  const confirm = async (label: string, reason?: string) => {
    await button(page, `${label}…`).click();
    if (reason) await page.getByLabel("Reason").fill(reason);
    await button(page, label).click();
    await expect(page.getByRole("dialog")).toBeHidden();
  };

  await signIn("operator", "locks/detail?ns=drain&name=ledger");
  await confirm("Freeze", "year-end close");
  await expect(page.getByRole("main")).toContainText("Freeze: year-end close");
  await confirm("Request release", "please finish");
  await expect(panel(page, "Holders")).toContainText(/Release requested.*please finish/);
  await expectAccessible(page);

  await cluster.call("LockService/Release", { sessionId: holder.sessionId, grantId: grant.id }, "worker");
  await confirm("Clear");
  await expect(panel(page, "Queue")).toContainText("invoicer");
  await navigate(page, "Locks");
  await expect(panel(page, "Freezes")).toContainText(/ledger.*year-end close.*token:operator/);
  await confirm("Thaw");
  await page.goBack();
  await expect(panel(page, "Holders")).toContainText("invoicer");
});
