import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect } from "@playwright/test";
import { BINARY, findPorts } from "./support/cluster";
import { button, open, test } from "./support/fixtures";

// HF-21.7
test("every feature that is off is explained", async ({ page, cluster, origins }, { outputDir }) => {
  const port = await findPorts();
  const flags = `--bootstrap --grace-period=0s --client-port ${port} --history-enabled=false --stats-enabled=false`;
  const node = spawn(BINARY, ["server", "--dir", outputDir, ...flags.split(" ")], { stdio: "ignore" });
  const exited = once(node, "exit");
  try {
    await cluster.waitFor(`http://127.0.0.1:${port + 2}/readyz`);
    origins.push(`http://127.0.0.1:${port}`);
    await page.goto(`http://127.0.0.1:${port}/ui/`);
    const pages = {
      "": /Statistics are off.*--stats-enabled/,
      "locks/detail?name=a": /History is off.*--history-enabled.*Statistics are off/,
      deadlocks: /Lock order.*Statistics are off/,
      audit: /The audit log is off.*--audit-enabled/,
      cluster: /Scheduled backups are off.*--backup-url/,
      namespaces: /not sharded.*--sharding-name/,
      roles: /Authentication is off.*--admin-token-file/,
      tokens: /Authentication is off/,
    };
    for (const [route, explanation] of Object.entries(pages)) {
      await open(page, route);
      await expect(page.getByRole("main")).toContainText(explanation);
      await expect(button(page, "Try again")).toHaveCount(0);
    }
    await expect(button(page, "Create token…")).toBeVisible();
  } finally {
    node.kill("SIGKILL");
    await exited;
  }
});
