import { defineConfig } from "@playwright/test";

export default defineConfig({
  outputDir: "../../.cache/console",
  reporter: "list",
  forbidOnly: true,
  // The browser tests share one cluster, and some of them stop its nodes.
  workers: 1,
  timeout: 180_000,
  expect: { timeout: 30_000 },
  projects: [
    { name: "unit", testDir: "src" },
    {
      name: "e2e",
      testDir: "e2e",
      use: {
        // The nodes' certificates come from a CA that the test creates.
        ignoreHTTPSErrors: true,
        actionTimeout: 30_000,
        viewport: { width: 1440, height: 900 },
        timezoneId: "Asia/Kolkata",
        screenshot: "only-on-failure",
      },
    },
  ],
});
