import { expect, type Locator } from "@playwright/test";
import { button, expectAccessible, navigate, panel, test } from "./support/fixtures";
import { createChain } from "./support/workload";

test("an operator finds the blocker, revokes it and sees the waiter granted", async ({ page, cluster, signIn }) => {
  await createChain(cluster, "incident");
  await signIn("operator", "");
  await page.getByLabel("Namespace").selectOption("incident");
  const blockers = panel(page, "Blocking now").locator("tbody tr");
  await expect(blockers).toHaveText([
    /exporter, batch-1, pid 11.*token:worker.*monthly export.*since .*\d\d:\d\d.*2 requests/,
  ]);

  await blockers.getByRole("link", { name: "billing/ledger" }).click();
  await expect(panel(page, "Queue")).toContainText("invoicer");
  await panel(page, "Holders").getByRole("button", { name: "Revoke" }).click();
  await expect(panel(page, "Who loses the lock")).toContainText("exporter");
  await expect(panel(page, "Who is next").locator("tbody tr")).toHaveText([/invoicer.*Granted/]);
  await page.getByLabel("Reason").fill("  ");
  await expect(button(page, "Revoke grant")).toBeDisabled();
  await page.getByLabel("Reason").fill("export is stuck");
  await expectAccessible(page);
  await button(page, "Revoke grant").click();

  await expect(panel(page, "Holders")).toContainText("invoicer");
  await expect(panel(page, "Queue")).toContainText("No request is waiting");
  await expect(panel(page, "Timeline")).toContainText("token:operator: export is stuck");

  await page.getByLabel("At time").fill("2020-01-01T05:30");
  await expect(page).toHaveURL(/at=2020-01-01T00%3A00%3A00/);
  await expect(panel(page, "Timeline")).toContainText("Nobody held or waited");

  await navigate(page, "Audit log");
  await expect(page.getByRole("row", { name: "export is stuck" })).toContainText("token:operator");
});

test("a blocker can be found and revoked with the keyboard alone", async ({ page, cluster, signIn }) => {
  const activate = async (target: Locator) => {
    await expect(target).toBeEnabled();
    for (let i = 0; i < 40 && !(await target.evaluate((element) => element.matches(":focus"))); i++)
      await page.keyboard.press("Tab");
    await expect(target).toBeFocused();
    await page.keyboard.press("Enter");
  };
  await createChain(cluster, "keyboard");
  await signIn("operator", "?ns=keyboard");
  await activate(page.getByRole("link", { name: "Skip to content" }));
  await expect(page.getByRole("main")).toBeFocused();
  await page.keyboard.type("/LEDG\n");
  await activate(panel(page, "Names that contain “LEDG”").getByRole("link", { name: "billing/ledger" }));

  const revoke = panel(page, "Holders").getByRole("button", { name: "Revoke" });
  await activate(revoke);
  await expect(page.getByLabel("Reason")).toBeFocused();
  await page.keyboard.press("Escape");
  await expect(revoke).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(page.getByLabel("Reason")).toBeFocused();
  await page.keyboard.type("stuck");
  await activate(button(page, "Revoke grant"));
  await expect(panel(page, "Holders")).toContainText("invoicer");
});

test("an open dialog does not move on to the next holder", async ({ page, cluster, signIn }) => {
  const grant = await createChain(cluster, "handover");
  await signIn("operator", "?ns=handover");
  await button(page, "Revoke…").click();
  await page.getByLabel("Reason").fill("stuck");
  await expect(button(page, "Revoke grant")).toBeEnabled();
  await cluster.call("LockService/Release", grant, "worker");
  await expect(page.getByRole("dialog")).toContainText("This grant has already ended");
  await expect(button(page, "Revoke grant")).toBeDisabled();
});

test("an operator revokes a whole session", async ({ page, cluster, signIn }) => {
  const { sessionId } = await createChain(cluster, "session");
  await signIn("operator", `sessions/${sessionId}`);
  await button(page, "Revoke session…").click();
  await page.getByLabel("Reason").fill("host is gone");
  await button(page, "Revoke session").click();
  await expect(page.getByRole("main")).toContainText("This session has ended. Revoked: host is gone");
});
