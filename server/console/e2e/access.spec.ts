import { expect, type Page } from "@playwright/test";
import { button, expectAccessible, navigate, open, panel, signInWithOidc, submitToken, test } from "./support/fixtures";
import { changePolicy } from "./support/policy";
import { createChain, openClient } from "./support/workload";

/** The label of every button that changes something ends with an ellipsis, because it opens a dialog. */
const actions = (page: Page) => page.getByRole("button", { name: /…$/ });

// HF-21.6
test("a read-only user is offered no action, and cannot read the policy or the audit log", async ({
  page,
  cluster,
  signIn,
}) => {
  const grant = await createChain(cluster, "read-only");
  const cron = await openClient(cluster, "read-only", "cron");
  const ended = await cron.acquire("nightly", { minHold: "3600s" });
  await cluster.call("LockService/Release", { sessionId: cron.sessionId, grantId: ended.grant.id }, "worker");
  await cluster.call("AdminService/Freeze", { namespace: "read-only", prefix: "nightly", reason: "paused" });
  expect((await cluster.post("AdminService/RevokeGrant", grant, "viewer")).status()).toBe(403);

  await signIn("viewer", "");
  await expect(page.getByRole("banner")).toContainText("token:viewer");
  const pages = {
    "?": /Blocking now.*exporter/,
    "locks?": /Freezes.*paused/,
    "locks/detail?name=billing/ledger&": /Holders.*exporter.*Blocker chain.*exporter/,
    "locks/detail?name=nightly&": /Frozen.*Minimum hold/,
    [`sessions/${grant.sessionId}?`]: /Grants.*billing\/ledger/,
    "cluster?": /Taking a backup requires the admin action/,
    "doctor?": /Doctor.*You do not have access/,
    "roles?": /Your access.*read-only/,
    "tokens?": /API tokens.*You do not have access/,
    "quotas?": /Limits.*You do not have access/,
    "audit?": /Records.*You do not have access/,
  };
  for (const [route, content] of Object.entries(pages)) {
    await open(page, `${route}ns=read-only`);
    await expect(page.getByRole("main")).toContainText(content);
    await expect(actions(page), route).toHaveText([]);
  }
  await expect(panel(page, "Records")).toContainText("The Roles page shows your access");
});

// HF-21.6
test("the navigation offers only the pages that the user may open", async ({ page, cluster, signIn }) => {
  const links = page.getByRole("navigation").getByRole("link");
  await signIn("viewer", "");
  await expect(links).toHaveText(["Overview", "Locks", "Sessions", "Wait-for graph", "Deadlocks", "Cluster", "Roles"]);

  await changePolicy(cluster, ({ roles }) =>
    roles.push({ name: "monitors", subjects: ["token:monitor"], rules: [{ actions: ["monitor"] }] }),
  );
  await button(page, "Sign out").click();
  await submitToken(page, (await cluster.call("AuthService/CreateToken", { name: "monitor" })).secret);
  await expect(links).toHaveText(["Cluster", "Doctor", "Namespaces", "Roles"]);
  await expect(panel(page, "Members")).toBeVisible();
});

// HF-21.6
test("an operator can read the policy and the tokens, but is offered no change", async ({ page, signIn }) => {
  await signIn("operator", "cluster");
  await expect(actions(page)).toHaveText(["Transfer leadership…"]);
  for (const [name, content] of Object.entries({ Roles: "token:viewer", "API tokens": "Valid", Quotas: "Burst" })) {
    await navigate(page, name);
    await expect(page.getByRole("main")).toContainText(content);
    await expect(actions(page), name).toHaveText([]);
  }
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
  await expect(page.getByRole("alert")).toContainText(/Sign-in failed.*ask an administrator/);
  await expect(page.getByRole("alert")).not.toContainText(/HOLDFAST_|header/);
  await expectAccessible(page);

  const { token, secret } = await cluster.call("AuthService/CreateToken", { name: "viewer" });
  await submitToken(page, secret);
  await expect(panel(page, "Members")).toBeVisible();
  await cluster.call("AuthService/RevokeToken", { id: token.id });
  await expect(page.getByText("Sign in again")).toBeVisible();
  await expect(page.getByRole("main")).not.toContainText(/HOLDFAST_|header/);
});

test("OIDC sign-in returns to the deep link, and refreshes a rejected token", async ({ page }) => {
  await page.goto("roles?ns=team");
  await signInWithOidc(page, "on-call-1");
  await expect(page).toHaveURL("roles?ns=team");
  await expect(panel(page, "Your access")).toContainText(/oidc:corp:on-call-1.*group:corp:sre.*revoke/);

  await page.evaluate(() => sessionStorage.setItem("holdfast /ui/ token", "no-longer-valid"));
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
