import { create, fromJson, toBinary } from "@bufbuild/protobuf";
import { DiagnoseResponseSchema, FindingSeverity, GetStatusResponseSchema } from "@gen/cluster_pb";
import { expect } from "@playwright/test";
import { button, disableTimers, expectAccessible, navigate, panel, row, submitToken, test } from "./support/fixtures";
import { createChain } from "./support/workload";

test("a follower shows the leader's backups", async ({ page, cluster, signIn }) => {
  await signIn("operator", "cluster", (await cluster.roles()).follower);
  await expect(panel(page, "Backups")).toContainText("Up to date");
});

test("an operator transfers leadership", async ({ page, cluster, signIn }) => {
  await signIn("operator", "cluster");
  await button(page, "Transfer leadership…").click();
  await expect(button(page, "Transfer")).toBeEnabled();
  await expectAccessible(page);
  const [nodeId] = await page.getByLabel("New leader").selectOption({ index: 1 });
  await button(page, "Transfer").click();
  await expect(page.getByRole("row", { name: nodeId })).toContainText("Leader");
  expect((await cluster.call("ClusterService/GetStatus", {})).leaderId).toBe(nodeId);
});

// TestOverloadIsReportedUntilItEnds checks that a node sets the flag, and that the doctor names the principals.
test("an overload is announced on the overview, with a link to its causes", async ({ page, cluster, signIn }) => {
  await page.route("**/GetStatus", async (route) => {
    const response = await cluster.post("ClusterService/GetStatus", {}, "operator");
    const status = fromJson(GetStatusResponseSchema, await response.json());
    const { health } = status.members.at(-1) ?? {};
    if (health) health.overloaded = true;
    const body = Buffer.from(toBinary(GetStatusResponseSchema, status));
    await route.fulfill({ contentType: "application/proto", body });
  });
  await signIn("operator", "");
  await expect(page.getByRole("banner")).toContainText("Overloaded");
  const notice = page.getByRole("status").filter({ hasText: "The cluster is overloaded" });
  await expect(notice).toBeVisible();
  await expectAccessible(page);
  await notice.getByRole("link", { name: "See which principals cause the load" }).click();
  await expect(panel(page, "Findings")).toBeVisible();

  await page.unrouteAll({ behavior: "wait" });
  await expect(page.getByRole("banner")).toContainText("Healthy");
  await expect(notice).toBeHidden();
});

test("the doctor merges equal findings, and checks again when the status changes", async ({
  page,
  cluster,
  signIn,
}) => {
  let message = "before";
  await page.route("**/Diagnose", (route) => {
    const findings = ["disk", "clock"].map((check) => ({ check, message, severity: FindingSeverity.WARNING }));
    const body = Buffer.from(toBinary(DiagnoseResponseSchema, create(DiagnoseResponseSchema, { findings })));
    return route.fulfill({ contentType: "application/proto", body });
  });
  await disableTimers(page, 30_000); // the periodic check
  await signIn("operator", "doctor", cluster.nodes[1]);
  const rows = panel(page, "Findings").locator("tbody tr");
  await expect(rows).toHaveText([/disk, clock.*before/]);
  await expect(page.getByRole("banner")).toContainText("Healthy");

  message = "after";
  const status = fromJson(GetStatusResponseSchema, await cluster.call("ClusterService/GetStatus", {}));
  const body = Buffer.from(toBinary(GetStatusResponseSchema, { ...status, leaderId: "" }));
  await page.route("**/GetStatus", (route) => route.fulfill({ contentType: "application/proto", body }));
  await expect(rows).toHaveText([/disk, clock.*after/]);
});

test("a follower's page keeps updating after the leader is killed", async ({ page, cluster, signIn }) => {
  const grant = await createChain(cluster, "failover");
  const { leader, follower } = await cluster.roles();
  await signIn("operator", "?ns=failover", follower);
  await expect(panel(page, "Blocking now")).toContainText("exporter");

  await cluster.kill(leader.name);
  await expect(page.getByRole("banner")).toContainText("Degraded");
  await cluster.call("LockService/Release", grant, "worker");
  await expect(panel(page, "Blocking now")).toContainText("invoicer");
  await navigate(page, "Cluster");
  await expect(page.getByRole("row", { name: "Unreachable" })).toContainText(leader.name);
  await navigate(page, "Doctor");
  const findings = panel(page, "Findings");
  await expect(
    findings.getByRole("row", { name: /^(Critical|Warning)/ }).filter({ hasText: leader.name }),
  ).not.toHaveCount(0);
  await expect(panel(page, "Checks that passed").getByText("quorum")).toBeHidden();
  await expectAccessible(page);
});

test("the killed leader's page offers the other nodes, and recovers when it restarts", async ({
  page,
  cluster,
  signIn,
}) => {
  const { leader, follower } = await cluster.roles();
  await signIn("operator", "cluster", leader);
  await expect(page.getByRole("banner")).toContainText("Healthy");

  await cluster.kill(leader.name);
  await expect(page.getByRole("alert")).toContainText("Cannot reach this node");
  await expect(page.getByRole("link", { name: `Open this page on ${follower.name}` })).toHaveAttribute(
    "href",
    `${follower.url}/ui/cluster`,
  );

  await cluster.startStoppedNodes();
  await expect(page.getByRole("banner")).toContainText("Healthy");
  await expect(page.getByRole("alert")).toHaveCount(0);
});

test("a node that hangs is reported before its calls time out", async ({ page, cluster, signIn }) => {
  await createChain(cluster, "hang");
  await disableTimers(page, 15_000); // the timeout of a call
  await signIn("operator", "?ns=hang", cluster.nodes[1]);
  const blockers = panel(page, "Blocking now");
  await expect(blockers).toContainText("exporter");
  await expect(page.getByRole("banner")).toContainText("Healthy");

  cluster.signal("n2", "SIGSTOP");
  try {
    await expect(page.getByRole("banner")).toContainText("Not responding");
    await expect(blockers).toContainText(/Waiting for the node. Showing data from.*exporter/);
    await expect(page.getByRole("link", { name: "Open this page on n1" })).toBeVisible();
  } finally {
    cluster.signal("n2", "SIGCONT");
  }
  await expect(page.getByRole("banner")).toContainText("Healthy");
  await expect(blockers).not.toContainText("Showing data from");
});

test("without a quorum, the console says so and shows what it still can", async ({ page, cluster, signIn }) => {
  await createChain(cluster, "quorum");
  await signIn("operator", "?ns=quorum");
  const blockers = panel(page, "Blocking now");
  await expect(blockers).toContainText("exporter");

  await cluster.kill("n2");
  await cluster.kill("n3");
  await expect(page.getByRole("alert")).toContainText(/No quorum.*Restart or reconnect n2, n3/);
  await expect(blockers).toContainText(/Showing data from.*exporter/);
  await expectAccessible(page);

  // Unlike an API token, the admin token may read the node's local state (HF-15.9).
  await button(page, "Sign out").click();
  await submitToken(page, cluster.tokens.admin);
  await expect(blockers).toContainText("exporter");
  await navigate(page, "Doctor");
  await expect(panel(page, "Findings")).toContainText("Criticalquorum");
  await expect(row(page, "unreachable members were not checked")).toHaveCount(1);

  await cluster.startStoppedNodes();
  await expect(page.getByRole("banner")).toContainText("Healthy");
  await expect(page.getByRole("alert")).toHaveCount(0);
  await expect(panel(page, "Findings")).not.toContainText("Criticalquorum");
});

test("a node that restarts without a quorum is not shown as healthy", async ({ page, cluster, signIn }) => {
  await signIn("operator", "cluster");
  const main = page.getByRole("main");
  await expect(main).toContainText(/Healthy.*3 of 3/);

  for (const { name } of cluster.nodes) await cluster.kill(name);
  cluster.startNode(cluster.nodes[0]);
  await expect(page.getByRole("alert")).toContainText(/No quorum.*Restart or reconnect.*admin token/);
  await expect(main).not.toContainText(/Healthy|3 of 3|Reachable/);

  await button(page, "Sign out").click();
  await submitToken(page, cluster.tokens.operator);
  await expect(page.getByRole("alert")).toContainText(/without a quorum.*admin token/);
  await submitToken(page, cluster.tokens.admin);
  await expect(page.getByRole("alert")).toContainText(/No quorum.*Restart or reconnect n2, n3/);
  await expect(main).toContainText("1 of 3");
  await expect(main).toContainText("Sessions–Grants–Waiting–");
  await navigate(page, "Doctor");
  await expect(panel(page, "Findings")).toContainText("Criticalquorum");
  await expect(panel(page, "Findings")).not.toContainText("is not active yet");

  // The node has applied nothing, or else a snapshot that it may show.
  const { stamp } = await cluster.call("BrowseService/ListWaits", { stale: true });
  await navigate(page, "Overview");
  await expect(panel(page, "Blocking now")).toContainText(stamp.index ? "Nothing is blocked" : "without a quorum");
  await expect(main).toContainText("Held now–Waiting now–");
  await navigate(page, "Sessions");
  await expect(main).toContainText(stamp.index ? "No sessions" : "Unavailable without a quorum");
});
