import { expect, type Page } from "@playwright/test";
import type { Cluster } from "./support/cluster";
import { button, expectAccessible, navigate, panel, row, test } from "./support/fixtures";
import { apply, changePolicy, type Entry } from "./support/policy";

async function storedEntry(cluster: Cluster, list: "roles" | "quotas", name: string) {
  const { policy } = await cluster.call("AuthService/GetPolicy", {});
  return policy[list].find((entry: Record<string, string>) => (entry.name ?? entry.namespace) === name);
}

async function tokensNamed(cluster: Cluster, name: string): Promise<{ id: string }[]> {
  const { tokens } = await cluster.call("AuthService/ListTokens", { pageSize: 1000 });
  return tokens.filter((token: { name: string }) => token.name === name);
}

async function reloadAfterConflict(page: Page) {
  await button(page, "Preview").click();
  await button(page, "Apply").click();
  await button(page, "Reload the policy").click();
}

/** Lets the next call of a method take effect, and then breaks its connection. */
const loseResponse = (page: Page, cluster: Cluster, method: string) =>
  page.route(
    `**/${method}`,
    async (route) => {
      expect((await cluster.forward(route.request())).ok()).toBe(true);
      await route.abort();
    },
    { times: 1 },
  );

// HF-21.6
test("a reload keeps the draft of a quota and the other administrator's change", async ({ page, cluster, signIn }) => {
  const change = (limits: Entry) =>
    changePolicy(cluster, (policy) => {
      policy.quotas = [...policy.quotas.filter(({ namespace }) => namespace !== "shared"), limits];
    });
  await change({ namespace: "shared", maxSessions: 5, maxGrants: 50, rate: 10 });
  await signIn("admin", "quotas");
  await panel(page, "Limits").getByRole("row", { name: "shared" }).getByRole("button").click();
  const dialog = page.getByRole("dialog");
  await button(page, "Preview").click();
  await expect(dialog).toContainText("Nobody has reached a new limit");
  await expect(button(page, "Apply")).toBeDisabled();
  await button(page, "Back").click();

  await dialog.getByLabel("Sessions").fill("6");
  await dialog.getByLabel("Operations/s").fill("11");
  await change({ namespace: "shared", maxSessions: 5, maxGrants: 70, rate: 12 });
  await reloadAfterConflict(page);
  await expect(dialog).toContainText("They set Grants to 70. They set Operations/s to 12, which your value replaces.");
  await expect(dialog.getByLabel("Sessions")).toHaveValue("6");
  await expect(dialog.getByLabel("Grants")).toHaveValue("70");
  await expectAccessible(page);
  await button(page, "Preview").click();
  await apply(page);
  expect(await storedEntry(cluster, "quotas", "shared")).toMatchObject({ maxSessions: 6, maxGrants: 70, rate: 11 });
});

// HF-21.6
test("a reload keeps the draft of a role that was changed or deleted", async ({ page, cluster, signIn }) => {
  const change = (...roles: Entry[]) =>
    changePolicy(cluster, (policy) => {
      policy.roles = [...policy.roles.filter(({ name }) => name !== "contested"), ...roles];
    });
  const rules = [{ actions: ["read"], namespace: "a" }];
  await change({ name: "contested", subjects: ["token:a", "token:leaver"], rules });
  await signIn("admin", "roles");
  await row(page, "contested").getByRole("button", { name: "Edit" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Subjects").fill("token:a\ntoken:leaver\ntoken:mine");
  const narrower = [{ actions: ["read"], namespace: "a", prefix: "b" }];
  await change({ name: "contested", subjects: ["token:a", "token:theirs"], rules: narrower });
  await reloadAfterConflict(page);
  await expect(dialog).toContainText(/Someone else changed this role.*Subjects removedtoken:leaver/);
  await expect(dialog.getByLabel("Subjects")).toHaveValue("token:a\ntoken:theirs\ntoken:mine");

  await change();
  await reloadAfterConflict(page);
  await expect(dialog).toContainText("Someone else deleted this role");
  await button(page, "Preview").click();
  await apply(page);
  expect(await storedEntry(cluster, "roles", "contested")).toEqual({
    name: "contested",
    subjects: ["token:a", "token:theirs", "token:mine"],
    rules: narrower,
  });
});

// HF-21.6
test("a change that has been sent cannot be canceled, and is safe to repeat", async ({ page, cluster, signIn }) => {
  await signIn("admin", "tokens");
  await navigate(page, "Roles");
  await navigate(page, "Quotas");
  const preview = async (namespace: string) => {
    await button(page, "New quota…").click();
    await page.getByRole("textbox", { name: "Name" }).fill(namespace);
    await page.getByLabel("Sessions").fill("3");
    await button(page, "Preview").click();
  };
  let proceed = () => {};
  const delay = new Promise<void>((resolve) => {
    proceed = resolve;
  });
  await page.route("**/SetPolicy", (route) => delay.then(() => route.continue()), { times: 1 });
  await preview("slow");
  await button(page, "Apply").click();
  const dialog = page.getByRole("dialog");
  await expect(dialog).toContainText("cannot be canceled");
  await expect(button(page, "Cancel")).toBeDisabled();
  await expect(button(page, "Close")).toBeDisabled();
  await expect(button(page, "Back")).toBeHidden();
  await page.keyboard.press("Escape");
  // The browser goes back, and the router returns.
  await page.evaluate(async () => {
    const moved = () => new Promise((resolve) => addEventListener("popstate", resolve, { once: true }));
    history.back();
    await moved();
    await moved();
  });
  await expect(dialog).toContainText("cannot be canceled");
  proceed();
  await expect(dialog).toBeHidden();
  await expect(panel(page, "Limits")).toContainText("slow");

  await loseResponse(page, cluster, "SetPolicy");
  await preview("lost");
  await button(page, "Apply").click();
  await expect(dialog.getByRole("alert")).toContainText("The outcome is unknown");
  await expect(button(page, "Cancel")).toBeHidden();
  await expectAccessible(page);
  await apply(page);
  expect(await storedEntry(cluster, "quotas", "lost")).toMatchObject({ maxSessions: 3 });
});

// HF-15.11, HF-21.6
test("a double click or a lost response creates one token, whose secret is shown", async ({
  page,
  cluster,
  signIn,
}) => {
  const start = async (name: string) => {
    await button(page, "Create token…").click();
    await page.getByRole("textbox", { name: "Name" }).fill(name);
  };
  const expectOneToken = async (name: string) => {
    const secret = await page.getByRole("dialog").locator("code").innerText();
    expect(await tokensNamed(cluster, name)).toMatchObject([{ id: secret.split("_")[1] }]);
    await button(page, "Done").click();
  };
  await signIn("admin", "tokens");
  await start("twice");
  await button(page, "Create token").evaluate((element: HTMLElement) => {
    element.click();
    element.click();
  });
  // A slower second click arrives after the response.
  await button(page, "Done").dispatchEvent("click", { detail: 2 });
  await expectOneToken("twice");

  await loseResponse(page, cluster, "CreateToken");
  await start("lost");
  await button(page, "Create token").click();
  await expect(page.getByRole("alert")).toContainText("nobody has its secret");
  const [unseen] = await tokensNamed(cluster, "lost");
  await expect(page.getByRole("alert")).toContainText(`Token ${unseen?.id} may exist`);
  await button(page, "Create token").click();
  await expectOneToken("lost");
});

// HF-17.7
test("the audit log shows and finds who changed a role", async ({ page, cluster, signIn }) => {
  await changePolicy(cluster, ({ roles }) =>
    roles.push(...["1", "2", "3", "4"].map((n) => ({ name: `payroll-${n}` }))),
  );
  await changePolicy(cluster, ({ quotas }) => quotas.push({ namespace: "audited", maxSessions: 1 }));
  await signIn("operator", "audit");
  const rows = panel(page, "Records").locator("tbody tr");
  await expect(rows.first()).toContainText("quota of namespace audited");
  await expect(rows.nth(1)).toContainText("role payroll-1role payroll-2role payroll-3and 1 more");
  await page.getByRole("textbox", { name: "Target" }).fill("Payroll-4");
  await page.keyboard.press("Enter");
  await expect(rows).toHaveText([/system:adminpolicy.setDonerole payroll-4/]);
});

test("tokens have one order across pages, and can be searched", async ({ page, cluster, signIn }) => {
  const names = Array.from({ length: 67 }, (_, i) => `fleet-${String(i).padStart(2, "0")}`);
  const created = await Promise.all(names.map((name) => cluster.call("AuthService/CreateToken", { name })));
  await signIn("operator", "tokens");
  const principals = panel(page, "Tokens").locator("td[data-label=Principal]");
  const search = page.getByLabel("Search tokens");
  await expect(principals).toHaveCount(50);
  await search.fill("FLEET");
  await expect(principals).toHaveText(names.slice(0, 50).map((name) => `token:${name}`));
  await button(page, "Next").click();
  await expect(principals).toHaveText(names.slice(50).map((name) => `token:${name}`));
  await search.fill(created[60].token.id);
  await expect(principals).toHaveText(["token:fleet-60"]);
  await Promise.all(created.map(({ token }) => cluster.call("AuthService/RevokeToken", { id: token.id })));
});
