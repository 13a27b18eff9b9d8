import { defineConfig } from "@playwright/test";

export default defineConfig({
  // Also applies to the SDK's generated code, which would otherwise use the SDK's configuration.
  tsconfig: "tsconfig.json",
  outputDir: "../../.cache/console",
  reporter: "list",
  forbidOnly: true,
  // The browser tests share one cluster, and some of them stop its nodes.
  workers: 1,
  // These limits only detect a hang.
  timeout: 300_000,
  expect: { timeout: 60_000 },
  projects: [
    // A run empties its output directory, which would delete the cluster of browser tests that are running.
    { name: "unit", testDir: "src", outputDir: "../../.cache/console-unit" },
    { name: "e2e", testDir: "e2e", use: { screenshot: "only-on-failure" } },
  ],
});
