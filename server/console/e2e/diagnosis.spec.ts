import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, type Page } from "@playwright/test";
import { formatDuration } from "@/lib/format";
import { BINARY } from "./support/cluster";
import { button, expectAccessible, navigate, open, panel, test } from "./support/fixtures";
import { createChain, createDeadlock, openClient } from "./support/workload";

async function search(page: Page, query: string) {
  await page.getByRole("searchbox").fill(query);
  await page.keyboard.press("Enter");
}

/** Returns the distance in seconds from a date to the time of day in a text, in the browser's time zone. */
function secondsFrom(date: string, text: string) {
  const day = 86_400_000;
  const shown = Date.parse(`1970-01-02T${/\d\d:\d\d:\d\d/.exec(text)?.[0]}+05:30`);
  const distance = Math.abs(shown - Date.parse(date)) % day;
  return Math.min(distance, day - distance) / 1000;
}

test("percentiles and legends describe the whole period", async ({ page, cluster, signIn }) => {
  const { sessionId, acquire } = await openClient(cluster, "percentiles", "worker");
  const waiter = await openClient(cluster, "percentiles", "waiter");
  for (const holdMs of [10, 10, 600]) {
    const { grant } = await acquire("job");
    if (holdMs > 10) await waiter.acquire("job");
    await sleep(holdMs);
    await cluster.call("LockService/Release", { sessionId, grantId: grant.id }, "worker");
  }
  const { activity } = (await cluster.call("StatsService/GetStats", { namespace: "percentiles" })).total;
  const shown = (kind: string, ...fields: string[]) =>
    fields.map((field) => formatDuration(Number.parseFloat(activity[kind][field]) * 1000));
  await signIn("viewer", "");
  for (const route of ["?", "locks/detail?name=job&"]) {
    await open(page, `${route}ns=percentiles`);
    await expect(panel(page, "Percentiles").locator("tbody td")).toHaveText([
      ...["Wait time", "1", ...shown("waitTime", "p50", "p90", "p99", "max")],
      ...["Hold time", "3", ...shown("holdTime", "p50", "p90", "p99", "max")],
    ]);
    const [p50, p99] = shown("holdTime", "p50", "p99");
    await expect(panel(page, "Hold time")).toContainText(`p50 ${p50}p99 ${p99}Overall`);
  }
});

test("a hold across an outage has its real start and end, also at a chosen time", async ({ page, cluster, signIn }) => {
  const { sessionId, acquire } = await openClient(cluster, "outage", "survivor");
  const { grant } = await acquire("job");
  const setupStart = performance.now();
  await (await openClient(cluster, "outage", "holder")).acquire("other");
  await (await openClient(cluster, "outage", "waiter")).acquire("other");
  const setupSeconds = (performance.now() - setupStart) / 1000;
  const interval = async () =>
    (await cluster.call("HistoryService/GetHistory", { namespace: "outage", name: "job" })).intervals[0];
  const { startTime } = await interval();
  await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name)));
  await sleep(5000);
  await cluster.startStoppedNodes();

  await signIn("viewer", `locks/detail?ns=outage&name=job&at=${startTime}`);
  const since = panel(page, "Holders").getByText(/^since [\d :-]+$/);
  await expect.poll(async () => secondsFrom(startTime, await since.innerText())).toBeLessThan(3);
  const timeline = panel(page, "Timeline");
  await expect(timeline).toContainText("Still holding");

  await cluster.call("LockService/Release", { sessionId, grantId: grant.id }, "worker");
  await expect(timeline.locator("[data-label=Result]")).toHaveText("Released");
  const { endTime } = await interval();
  expect(secondsFrom(endTime, await timeline.locator("[data-label=End]").innerText())).toBeLessThan(1);
  await expect(timeline).toContainText(
    `Held ${formatDuration(Date.parse(endTime) - Date.parse(startTime)).slice(0, 2)}`,
  );

  // The wait began just after the hold, so it includes the outage too.
  await open(page, "?ns=outage");
  const seconds = async (column: string) => {
    const text = await panel(page, "Blocking now").locator(`[data-label="${column}"]`).innerText();
    const [, minutes = 0, rest = 0] = /(?:(\d+)m )?([\d.]+)s\b/.exec(text) ?? [];
    return 60 * Number(minutes) + Number(rest);
  };
  await expect(async () => {
    const held = await seconds("Held for");
    expect(held).toBeGreaterThan(5);
    expect(await seconds("Blocks")).toBeGreaterThan(held - setupSeconds - 2);
  }).toPass({ timeout: 60_000 });
  await expect(page.getByRole("main")).toContainText("Durations leave out outages");
});

// TestDeadlockReportOutlivesItsSessions checks that the report has the names after the sessions are forgotten.
test("a deadlock report names its clients without their sessions", async ({ page, cluster, signIn }) => {
  await createDeadlock(cluster, "report", "transfer");
  for (const { sessionId } of (await cluster.call("SessionService/ListSessions", { namespace: "report" })).sessions)
    await cluster.call("SessionService/CloseSession", { sessionId }, "worker");
  await page.route("**/GetSession", (route) => route.fulfill({ status: 404, json: { code: "not_found" } }));
  await signIn("viewer", "deadlocks?ns=report");
  await expect(panel(page, "Cycle")).toContainText("transfer 1token:worker");
  await expect(panel(page, "Cycle")).toContainText("transfer 2token:worker");
  await page.unrouteAll({ behavior: "wait" });
});

test("the steps of an inversion within one class name their locks", async ({ page, cluster, signIn }) => {
  for (const [first, second] of ["12", "21"]) {
    const { sessionId, acquire } = await openClient(cluster, "inversion", "transfer");
    await acquire(`accounts/${first}`);
    await acquire(`accounts/${second}`);
    await cluster.call("SessionService/CloseSession", { sessionId }, "worker");
  }
  await signIn("viewer", "deadlocks?ns=inversion");
  await expect(panel(page, "Lock order")).toContainText("such as accounts/1accounts/*such as accounts/2");
  await expect(panel(page, "Lock order")).toContainText("such as accounts/2accounts/*such as accounts/1");
});

test("a job is found by its command and by its metadata", async ({ page, cluster, signIn }) => {
  const job = spawn(BINARY, ["lock", "reports", "-n", "jobs", "--metadata", "Nightly Export", "--", "cat"], {
    env: { ...process.env, ...cluster.environment("worker") },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(job, "exit");
  try {
    job.stdin.write("started");
    await Promise.race([once(job.stdout, "data"), exited]);
    await signIn("viewer", "?ns=jobs");
    for (const [query, row] of [
      ["cat via", /cat via holdfast lock/],
      ["nightly export", /cat via holdfast lock.*Nightly Export/],
    ] as const) {
      await search(page, query);
      await expect(panel(page, `Clients that match “${query}”`).locator("tbody tr")).toHaveText([row]);
    }
  } finally {
    job.stdin.end();
    await exited;
  }
});

test("a search ignores case, shows what matched, and can be repeated", async ({ page, cluster, signIn }) => {
  const { sessionId, acquire } = await openClient(cluster, "names", "collector");
  const { grant } = await acquire(`${"customers-".repeat(20)}E\u0301mile`);
  await signIn("viewer", "?ns=names");
  await search(page, "émile");
  const names = panel(page, "Names that contain “émile”");
  await expect(names.locator("mark")).toHaveText("E\u0301mile");
  await expect(names.locator("mark")).toBeInViewport({ ratio: 0.9 });
  await expectAccessible(page);

  await cluster.call("LockService/Release", { sessionId, grantId: grant.id }, "worker");
  await search(page, "émile");
  await expect(names).toContainText("No lock in use matches");
});

test("a long queue hides no other blocker, and its waits have pages", async ({ page, cluster, signIn }) => {
  await page.setViewportSize({ width: 1280, height: 720 });
  await (await openClient(cluster, "queue", "hog")).acquire("hot");
  // The policy's quota of 200 grants would not admit the queue.
  const { policy } = await cluster.call("AuthService/GetPolicy", {});
  const setQuotas = async (quotas: object[]) => {
    const current = (await cluster.call("AuthService/GetPolicy", {})).policy;
    await cluster.call("AuthService/SetPolicy", { policy: { ...current, quotas } });
  };
  await setQuotas([]);
  const { sessionId } = await openClient(cluster, "queue", "crowd");
  try {
    for (let first = 1; first <= 210; first += 70) {
      const operations = Array.from({ length: 70 }, (_, i) => ({
        acquire: { name: "hot", wait: "3600s", requestId: first + i, owner: `task ${first + i}` },
      }));
      await cluster.call("LockService/Execute", { sessionId, operations }, "worker");
    }
    await (await openClient(cluster, "queue", "sleeper")).acquire("cold");
    await (await openClient(cluster, "queue", "latecomer")).acquire("cold");

    await signIn("viewer", "?ns=queue");
    await expect(panel(page, "Blocking now").locator("tbody tr")).toHaveText([
      /hog.*210 requests/,
      /sleeper.*1 request/,
    ]);
    await navigate(page, "Wait-for graph");
    for (const name of ["hog", "sleeper"])
      await expect(page.getByRole("figure").getByRole("link", { name })).toBeInViewport();
    const waits = panel(page, "Waiting requests");
    for (const last of ["task 100", "task 200"]) {
      await expect(waits.locator("tbody tr").last()).toContainText(last);
      await button(page, "Next").click();
    }
    await expect(waits.locator("tbody tr")).toHaveCount(11);
    await expect(waits.locator("tbody tr").last()).toContainText(/latecomer.*sleeper/);
  } finally {
    await cluster.call("SessionService/CloseSession", { sessionId }, "worker");
    await setQuotas(policy.quotas);
  }
});

test("the root of a chain is in view, and the overview mentions a suspected deadlock", async ({
  page,
  cluster,
  signIn,
}) => {
  const stuck = await openClient(cluster, "suspect", "stuck");
  await stuck.acquire("a", { owner: "one" });
  await stuck.acquire("a", { owner: "two" });
  await createChain(cluster, "root");
  await page.setViewportSize({ width: 1280, height: 720 });
  await signIn("viewer", "waits?ns=root");
  await expect(page.locator(".graph-node", { hasText: "exporter" })).toBeInViewport({ ratio: 1 });

  await open(page, "?ns=suspect");
  await expect(page.getByRole("main")).toContainText("1 suspected deadlock");
  await page.getByRole("link", { name: "See who waits for whom" }).click();
  await expect(panel(page, "Suspected deadlock 1")).toContainText("stuck");
});
