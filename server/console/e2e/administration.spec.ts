import { expect } from "@playwright/test";
import { button, downloadBackup, expectAccessible, navigate, panel, row, test } from "./support/fixtures";
import { apply, changePolicy } from "./support/policy";
import { openClient } from "./support/workload";

// HF-21.6
test("an administrator creates a token, sees its secret once, and revokes it", async ({ page, cluster, signIn }) => {
  await signIn("admin", "tokens");
  await button(page, "Create token…").click();
  await page.getByRole("textbox", { name: "Name" }).fill("not valid");
  await button(page, "Create token").click();
  await expect(page.getByRole("alert")).toContainText(/name.*letters/);
  await page.getByRole("textbox", { name: "Name" }).fill("deployer");
  await page.getByLabel("Lifetime").selectOption("1 day");
  await button(page, "Create token").click();
  const secret = await page.getByRole("dialog").locator("code").innerText();
  await expect(page.getByRole("dialog")).toContainText("None. Add the principal to a role");
  await expectAccessible(page);
  const whoAmI = () => cluster.post("AuthService/WhoAmI", {}, { secret });
  expect((await (await whoAmI()).json()).principal).toBe("token:deployer");

  await button(page, "Done").click();
  await button(page, "Create token…").click();
  await expect(page.getByLabel("Lifetime")).toBeVisible();
  const stored = await page.evaluate(() => JSON.stringify([sessionStorage, localStorage, history.state, location]));
  expect(stored + (await page.content())).not.toContain(secret);
  await button(page, "Cancel").click();

  await expect(row(page, "token:deployer")).toContainText(/Expires in (1d|23h)/);
  await expect(row(page, "token:worker")).toContainText("Valid");
  await cluster.call("AuthService/CreateToken", { name: "ending", ttl: `${13 * 86_400}s` });
  await cluster.call("AuthService/CreateToken", { name: "lapsed", ttl: "1s" });
  const lapsed = async () => {
    await navigate(page, "Roles");
    await navigate(page, "API tokens");
    return row(page, "token:lapsed").innerText();
  };
  await expect.poll(lapsed).toContain("Expired");
  await expect(row(page, "token:ending")).toContainText("Expires in");

  // HF-26.11: the doctor agrees, also after another token has been created.
  await cluster.call("AuthService/CreateToken", { name: "unrelated" });
  await navigate(page, "Doctor");
  await expect(panel(page, "Findings")).toContainText(/token:lapsed expired.*token:ending expires/);
  await navigate(page, "API tokens");

  await row(page, "token:deployer").getByRole("button", { name: "Revoke" }).click();
  await expect(page.getByRole("dialog")).toContainText(/of token:deployer .*named deployer\.Cancel/);
  await button(page, "Revoke").click();
  await expect(row(page, "token:deployer")).toHaveCount(0);
  expect((await whoAmI()).status()).toBe(401);
});

// HF-21.6
test("an administrator creates, edits and deletes a role without overwriting another edit", async ({
  page,
  cluster,
  signIn,
}) => {
  const mayRevoke = async () => {
    const question = { principal: "token:ci", action: "revoke", namespace: "builds", name: "main" };
    return (await cluster.call("AuthService/CheckAccess", question)).allowed === true;
  };
  await signIn("admin", "roles");
  await button(page, "New role…").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("builders");
  await dialog.getByLabel("Subjects").fill("token:ci\n token:viewer \nnobody");
  await button(page, "Add a lock rule").click();
  await dialog.getByLabel("revoke").check();
  await dialog.getByLabel("Namespace").fill("builds");
  await expectAccessible(page);
  await button(page, "Preview").click();
  await expect(page.getByRole("alert")).toContainText('"nobody" is not a principal');
  await expect(button(page, "Apply")).toBeDisabled();
  await button(page, "Back").click();
  await dialog.getByLabel("Subjects").fill("token:ci\n token:viewer \n");
  await button(page, "Preview").click();
  await expect(dialog).toContainText(/Role createdbuilders.*token:ci, token:viewer.*in builds.*Nobody loses access/);
  expect(await mayRevoke()).toBe(false);
  await apply(page);
  expect(await mayRevoke()).toBe(true);

  await row(page, "builders").getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Prefix").fill("feature");
  await changePolicy(cluster, ({ roles }) => roles.push({ name: "concurrent" }));
  await button(page, "Preview").click();
  // The viewer can still read through another role.
  await expect(panel(page, "What is lost").locator("tbody tr")).toHaveText([
    "token:cireadrevokeon all locks in builds",
    "token:viewerrevokeon all locks in builds",
  ]);
  await expect(page.getByRole("alert")).toHaveCount(0);
  await button(page, "Apply").click();
  await expect(page.getByRole("alert")).toContainText("Someone else changed the policy");
  await expectAccessible(page);
  expect(await mayRevoke()).toBe(true);
  await button(page, "Reload the policy").click();
  await expect(dialog.getByLabel("Prefix")).toHaveValue("feature");
  await button(page, "Preview").click();
  await apply(page);
  expect(await mayRevoke()).toBe(false);

  await row(page, "builders").getByRole("button", { name: "Edit" }).click();
  await button(page, "Delete…").click();
  await expect(panel(page, "What changes")).toContainText("Role deletedbuilders");
  await apply(page);
  await expect(row(page, "builders")).toHaveCount(0);
  await expect(row(page, "concurrent")).toBeVisible();
});

test("a role with long names hides neither its button nor a part of its preview", async ({ page, cluster, signIn }) => {
  const name = "billing-reconciliation-in-europe-and-the-middle-east";
  const subjects = ["spiffe://example.org/ns/billing/sa/reconciliation-of-the-monthly-invoices"];
  const rules = [{ actions: ["lock", "revoke"], namespace: "billing", prefix: "invoices/2027/europe/west/monthly" }];
  await changePolicy(cluster, ({ roles }) => roles.push({ name, subjects, rules }));
  await signIn("admin", "roles");
  await page.setViewportSize({ width: 1280, height: 900 });
  const edit = row(page, name).getByRole("button", { name: "Edit" });
  await expect(edit).toBeInViewport({ ratio: 1 });
  await edit.click();
  await button(page, "Delete…").click();
  await expect(panel(page, "What is lost").getByText("monthly in billing")).toBeInViewport({ ratio: 1 });
  await apply(page);
});

// HF-21.6
test("an administrator is warned before giving up their own access", async ({ page, cluster, signIn }) => {
  await changePolicy(cluster, ({ roles }) =>
    roles.push({ name: "owners", subjects: ["token:owner"], rules: [{ actions: ["admin"] }] }),
  );
  await signIn("owner", "tokens");
  await row(page, /^token:owner/)
    .getByRole("button", { name: "Revoke" })
    .click();
  await expect(page.getByRole("alert")).toContainText("You are signed in with this token");
  await button(page, "Cancel").click();

  await navigate(page, "Roles");
  await row(page, "owners").getByRole("button", { name: "Edit" }).click();
  await page.getByLabel("admin", { exact: true }).uncheck();
  await page.getByLabel("audit", { exact: true }).check();
  await button(page, "Preview").click();
  await expect(page.getByRole("alert")).toContainText("This removes your own access");
  await button(page, "Apply").click();
  await expect(page.getByLabel("Remove my own access")).toBeFocused();
  await page.getByLabel("Remove my own access").check();
  await apply(page);
  await expect(button(page, "New role…")).toBeHidden();
});

// HF-21.6
test("an administrator creates, edits and deletes a quota", async ({ page, cluster, signIn }) => {
  const open = async () =>
    (await cluster.post("SessionService/OpenSession", { namespace: "small", ttl: "60s" }, "worker")).status();
  const changes = panel(page, "What changes");
  const edit = () => panel(page, "Limits").getByRole("row", { name: "small" }).getByRole("button").click();
  await openClient(cluster, "small", "only client");
  await signIn("admin", "quotas");
  await button(page, "New quota…").click();
  await page.getByRole("textbox", { name: "Name" }).fill("small");
  await page.getByLabel("Sessions").fill("10.000");
  await button(page, "Preview").click();
  await expect(page.getByLabel("Sessions")).toHaveAccessibleDescription(/without a point/);
  await expect(changes).toBeHidden();
  await page.getByLabel("Sessions").fill("1");
  await button(page, "Preview").click();
  await expect(changes.locator("tbody tr")).toHaveText(["Sessions201", "Grants200Unlimited"]);
  await expect(panel(page, "What is lost").locator("tbody tr")).toHaveText(["namespace smallSessions1 of 1"]);
  await expectAccessible(page);
  await apply(page);
  expect(await open()).toBe(429);

  await edit();
  await page.getByLabel("State size in bytes").fill("1048576");
  await button(page, "Preview").click();
  await expect(changes.locator("tbody tr")).toHaveText(["State sizeUnlimited1 MiB"]);
  await apply(page);

  await edit();
  await button(page, "Delete…").click();
  await expect(changes).toContainText(/Sessions120.*1 MiBUnlimited.*the default \(\*\) applies/);
  await apply(page);
  expect(await open()).toBe(200);
});

// HF-21.6
test("an administrator downloads a backup, but never a part of one", async ({ page, signIn }) => {
  let downloads = 0;
  page.on("download", () => downloads++);
  await signIn("admin", "cluster");
  // The response has one message with three bytes of data, and then ends without its status.
  const body = Buffer.from([0, 0, 0, 0, 5, 10, 3, 1, 2, 3]);
  await page.route("**/SaveBackup", (route) => route.fulfill({ contentType: "application/connect+proto", body }));
  await button(page, "Take a backup…").click();
  await button(page, "Download").click();
  await expect(page.getByRole("alert")).toContainText("No file was saved");
  await expectAccessible(page);
  await button(page, "Cancel").click();

  await page.unrouteAll();
  await downloadBackup(page);
  expect(downloads).toBe(1);
});
