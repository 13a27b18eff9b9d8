import { once } from "node:events";
import { createServer } from "node:http";
import { request } from "node:https";
import { pipeline } from "node:stream";
import { expect } from "@playwright/test";
import { PREFIX } from "./support/cluster";
import { test as base, button, downloadBackup, navigate, panel, signInWithOidc, submitToken } from "./support/fixtures";
import { createChain } from "./support/workload";

const OTHER_PREFIX = "/ui";

// A reverse proxy that removes either prefix, and changes nothing else. It sends no X-Forwarded headers.
const test = base.extend<{ proxyUrl: string }>({
  proxyUrl: async ({ cluster, origins }, use) => {
    const escaped: string[] = [];
    const server = createServer((incoming, outgoing) => {
      const { url = "", method, headers } = incoming;
      const prefix = [PREFIX, OTHER_PREFIX].find((candidate) => url.startsWith(`${candidate}/`));
      if (!prefix) {
        escaped.push(url);
        outgoing.writeHead(404).end();
        return;
      }
      const options = { path: url.slice(prefix.length), method, headers, ca: cluster.ca };
      const upstream = request(cluster.nodes[0].url, options, (response) => {
        pipeline(response, outgoing.writeHead(response.statusCode ?? 502, response.headers), () => {});
      });
      incoming.pipe(upstream).on("error", () => outgoing.destroy());
    });
    await once(server.listen(Number(new URL(cluster.proxy).port), "127.0.0.1"), "listening");
    origins.push(cluster.proxy);
    await use(cluster.proxy);
    server.close().closeAllConnections();
    expect(escaped, "requests outside the prefix").toEqual([]);
  },
});

// HF-21.5
test("below a prefix, redirects, deep links, reloads, calls and streams work", async ({ proxyUrl, page, cluster }) => {
  await createChain(cluster, "prefix");
  const root = proxyUrl + PREFIX;
  await page.goto(`${root}/`);
  await expect(page).toHaveURL(`${root}/ui/`);
  await submitToken(page, cluster.tokens.admin);
  await expect(button(page, "Sign out")).toBeVisible();

  await page.goto(`${root}/ui?ns=prefix`);
  await panel(page, "Blocking now").getByRole("link", { name: "billing/ledger" }).click();
  await expect(page).toHaveURL(`${root}/ui/locks/detail?ns=prefix&name=billing%2Fledger`);
  await page.reload();
  await expect(panel(page, "Holders")).toContainText("exporter");
  await navigate(page, "Cluster");
  await downloadBackup(page);

  // Links to other nodes bypass the proxy.
  await page.route("**/GetStatus", (route) => route.abort());
  await expect(page.getByRole("link", { name: "Open this page on n2" })).toHaveAttribute(
    "href",
    `${cluster.nodes[1].url}/ui/cluster?ns=prefix`,
  );
});

// HF-21.5
test("OIDC sign-in returns to the prefix, and another prefix does not get the token", async ({ proxyUrl, page }) => {
  const deepLink = `${proxyUrl}${PREFIX}/ui/roles?ns=team`;
  await page.goto(deepLink);
  await signInWithOidc(page, "on-call-2");
  await expect(page).toHaveURL(deepLink);
  await expect(panel(page, "Your access")).toContainText("oidc:corp:on-call-2");

  await page.goto(`${proxyUrl}${OTHER_PREFIX}/ui/roles`);
  await expect(page.getByRole("heading", { name: "Sign in to Holdfast" })).toBeVisible();
});
