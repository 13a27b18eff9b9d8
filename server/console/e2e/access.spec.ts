import { expect } from "@playwright/test";
import { button, expectAccessible, navigate, panel, submitToken, test } from "./support/fixtures";
import { createChain, openClient } from "./support/workload";

test("a read-only user cannot revoke, transfer leadership or read the audit log", async ({ page, cluster, signIn }) => {
  const grant = await createChain(cluster, "read-only");
  await signIn("viewer", "?ns=read-only");
  await button(page, "Revoke…").click();
  await expect(page.getByRole("dialog")).toContainText("You may not revoke this");
  await expect(button(page, "Revoke grant")).toBeDisabled();
  expect((await cluster.post("AdminService/RevokeGrant", grant, "viewer")).status()).toBe(403);
  await button(page, "Cancel").click();

  await navigate(page, "Audit log");
  await expect(panel(page, "Records")).toContainText("You do not have access");
  expect((await panel(page, "Records").innerText()).match(/auth whoami/g)).toHaveLength(1);
  await navigate(page, "Cluster");
  await button(page, "Transfer leadership…").click();
  await expect(page.getByRole("dialog")).toContainText("You may not transfer leadership");
  await expect(button(page, "Transfer")).toBeDisabled();
});

test("a user with one prefix starts in its namespace and sees a redacted blocker", async ({
  page,
  cluster,
  signIn,
}) => {
  await (await openClient(cluster, "team", "secret migration")).acquire("db");
  await (await openClient(cluster, "team", "our job")).acquire("db/ours/1");
  await signIn("team", "");
  await expect(panel(page, "Blocking now")).toContainText("Hidden client");
  await navigate(page, "Wait-for graph");
  await expect(page.getByRole("figure")).toContainText(/our job.*Hidden client/);
  await expect(page.getByRole("main")).not.toContainText("secret");
});

test("a wrong token is rejected, and a revoked one signs the user out", async ({ page, cluster }) => {
  await page.goto("cluster");
  await submitToken(page, "wrong");
  await expect(page.getByRole("alert")).toContainText("Sign-in failed");
  await expectAccessible(page);

  const { token, secret } = await cluster.call("AuthService/CreateToken", { name: "viewer" });
  await submitToken(page, secret);
  await expect(panel(page, "Members")).toBeVisible();
  await cluster.call("AuthService/RevokeToken", { id: token.id });
  await expect(page.getByText("Sign in again")).toBeVisible();
});

test("OIDC sign-in returns to the deep link, and refreshes a rejected token", async ({ page }) => {
  await page.goto("roles?ns=team");
  await button(page, "Sign in with corp").click();
  await page.locator("[name=login]").fill("on-call-1");
  await page.locator("[name=password]").fill("any");
  await page.keyboard.press("Enter");
  await button(page, "Continue").click();
  await expect(page).toHaveURL("roles?ns=team");
  await expect(panel(page, "Your access")).toContainText(/oidc:corp:on-call-1.*group:corp:sre.*revoke/);

  await page.evaluate(() => sessionStorage.setItem("holdfast.token", "no-longer-valid"));
  await page.reload();
  await expect(panel(page, "Your access")).toContainText("oidc:corp:on-call-1");

  await button(page, "Sign out").click();
  await expect(button(page, "Sign in with corp")).toBeVisible();
  expect(
    await page.evaluate(() =>
      Object.keys({ ...sessionStorage, ...localStorage }).filter((key) => /holdfast|oidc/.test(key)),
    ),
  ).toEqual([]);

  await page.goto("callback?code=forged&state=forged");
  await expect(page.getByText("no sign-in was started in this tab")).toBeVisible();
});
