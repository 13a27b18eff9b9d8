import { expect } from "@playwright/test";
import { button, expectAccessible, navigate, open, panel, submitToken, test } from "./support/fixtures";
import { createChain, createDeadlock, openClient } from "./support/workload";

test("every page shows its data, passes axe in both themes and fits a phone", async ({ page, cluster, signIn }) => {
  test.slow();
  const { sessionId } = await createChain(cluster, "tour");
  await createDeadlock(cluster, "tour", "transfer");
  const pages = {
    "?": /Blocking now.*exporter.*Held now4Waiting now3.*Deadlocks1.*Most contended locks.*billing\/ledger/,
    "locks?": /billing.*transfer-a/,
    "locks/detail?name=billing/invoices&":
      /Holders.*invoicer.*Queue.*mailer.*Blocker chain.*invoicer.*exporter.*Still holding/,
    "sessions?": /mailer/,
    [`sessions/${sessionId}?`]: /exporter.*billing\/ledger/,
    "waits?": /Holding for \S+( \S+)?exporter.*nested acquire/,
    "deadlocks?": /Victim: its request was abortedtransfer \d.*Inversion 1transfer-btransfer-a/,
    "cluster?": /3 of 3/,
    "doctor?": /Findings.*Checks that passed.*quorum/,
    "roles?": /read-only.*token:viewer/,
    "tokens?": /token:worker/,
    "quotas?": /tour5 of 20/,
    "audit?": /policy\.set/,
    "missing?": /Page not found/,
  };
  await signIn("admin", "");
  for (const [route, content] of Object.entries(pages)) {
    await page.setViewportSize({ width: 1440, height: 900 });
    await open(page, `${route}ns=tour`);
    await expect(page.getByRole("main")).toContainText(content);
    await expect(page.getByRole("alert")).toHaveCount(0);
    await expectAccessible(page);
    await page.setViewportSize({ width: 390, height: 800 });
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth), route).toBe(390);
  }
  await button(page, "Open navigation").click();
  await page.getByRole("dialog").getByRole("link", { name: "Cluster" }).click();
  await expect(panel(page, "Members")).toBeVisible();
});

test("a chart is drawn, also after a resize", async ({ page, cluster, signIn }) => {
  await createChain(cluster, "chart");
  await signIn("viewer", "?ns=chart");
  const chart = page.getByRole("img", { name: "Chart: Requests per second" }).locator("canvas");
  const isDrawn = (canvas: HTMLCanvasElement) =>
    canvas.getContext("2d")?.getImageData(0, 0, canvas.width, canvas.height).data.some(Boolean);
  for (const width of [1280, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await expect.poll(() => chart.evaluate(isDrawn)).toBe(true);
  }
});

test("an unused namespace has empty states", async ({ page, signIn }) => {
  await signIn("viewer", "?ns=unused");
  const pages = {
    Overview: "Nothing is blocked",
    Locks: "No locks here",
    Sessions: "No sessions",
    "Wait-for graph": "No request is waiting",
    Deadlocks: "No resolved deadlocks",
  };
  for (const [name, text] of Object.entries(pages)) {
    await navigate(page, name);
    await expect(page.getByText(text)).toBeVisible();
  }
});

test("the tree shows one page of a level at a time", async ({ page, cluster, signIn }) => {
  const client = await openClient(cluster, "tree", "checkout");
  for (let id = 100; id < 130; id++) await client.acquire(`orders/${id}`);
  await signIn("viewer", "locks?ns=tree");
  await button(page, "Locks below orders").click();
  const children = page.getByRole("link", { name: /^1\d\d$/ });
  await expect(children).toHaveCount(25);
  await button(page, "Next").click();
  await expect(children).toHaveText(["125", "126", "127", "128", "129"]);
  await button(page, "Previous").click();
  await expect(children).toHaveCount(25);
});

test("the search finds clients in every namespace that the user may read", async ({ page, cluster, signIn }) => {
  const { sessionId, acquire } = await openClient(cluster, "search", "indexer, Web-7.example, pid 99");
  await acquire("shard/1");
  await openClient(cluster, "search", "another client");
  const search = async (query: string) => {
    await page.getByRole("searchbox").fill(query);
    await page.keyboard.press("Enter");
    return panel(page, `Clients that match “${query}”`);
  };
  await signIn("viewer", "?ns=default");
  await expect((await search("web-7")).locator("tbody tr")).toHaveText([/indexer.*search/]);
  await openClient(cluster, "search", "latecomer, web-7.example");
  await button(page, "Refresh").click();
  await expect(page.getByRole("link", { name: "latecomer" })).toBeVisible();
  // Sessions are listed in the order of their IDs, which are random.
  const ofWorker = await search("token:worker");
  await expect(ofWorker).toContainText("indexer");
  await expect(ofWorker).toContainText("another client");
  await (await search(sessionId)).getByRole("link", { name: "indexer" }).click();
  await expect(panel(page, "Grants")).toContainText("shard/1");

  await button(page, "Sign out").click();
  await submitToken(page, cluster.tokens.admin);
  await expect(await search("another client")).toContainText(/every namespace.*another client.*search/);

  await button(page, "Sign out").click();
  await submitToken(page, cluster.tokens.team);
  await page.getByLabel("Namespace").selectOption("team");
  await expect(page.getByRole("searchbox")).toHaveValue(""); // The new page is rendered asynchronously.
  await expect(await search("web-7")).toContainText(/in team.*No client matches/);
});

test("hostile names and metadata render as text", async ({ page, cluster, signIn }) => {
  const markup = `"><img src=x onerror=alert(1)>`;
  const { sessionId } = await createDeadlock(cluster, "hostile", `${markup}\u202e`);
  const expectText = async () => {
    await expect(page.getByRole("main")).toContainText(`${markup}\\u{202e}`);
    await expect(page.getByRole("status", { name: "Loading" })).toHaveCount(0);
    await expect(page.locator("img[src=x]")).toHaveCount(0);
    await expect(page.locator("body")).not.toContainText("\u202e");
  };
  await signIn("operator", `sessions/${sessionId}?ns=hostile`);
  await expectText();
  for (const name of ["Locks", "Sessions", "Wait-for graph", "Deadlocks", "Overview"]) {
    await navigate(page, name);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expectText();
  }
  await panel(page, "Blocking now")
    .getByRole("link", { name: /\}-[ab]$/ })
    .click();
  await panel(page, "Holders").getByRole("button", { name: "Revoke" }).click();
  await page.getByLabel("Reason").fill(`${markup}\u202e`);
  await button(page, "Revoke grant").click();
  await expect(panel(page, "Timeline")).toContainText(`token:operator: ${markup}`);
  await expectText();
  await navigate(page, "Audit log");
  await expect(panel(page, "Records")).toBeVisible();
  await expectText();
});

test("deep links survive odd names", async ({ page, cluster, signIn }) => {
  const names = ["odd/%2e%2e/..x/...", "odd/100%/a?ns=b&c#d", "odd/a+b c\\..\\注文.js"];
  const client = await openClient(cluster, "odd", "collector");
  for (const name of names) await client.acquire(name);
  await signIn("viewer", "locks?ns=odd&q=odd");
  for (const name of names) {
    await page.getByRole("link", { name, exact: true }).click();
    await expect(page).toHaveURL(/detail/);
    await page.reload();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expect(panel(page, "Holders")).toContainText("collector");
    await page.goBack();
  }
  await page.goto("locks/detail?ns=odd&name=odd/..");
  await expect(page.getByRole("main")).toContainText("Invalid lock name");
});
