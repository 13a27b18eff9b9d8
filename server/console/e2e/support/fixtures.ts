import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import path from "node:path";
import { AxeBuilder } from "@axe-core/playwright";
import { type BrowserContext, test as base, expect, type Page, type Request } from "@playwright/test";
import { BINARY, Cluster, findPorts, type Node, type User } from "./cluster";

/** Returns the browser executable. `$CHROMIUM` may be a path or a command name. */
function findChromium(): string {
  const names = process.env.CHROMIUM ? [process.env.CHROMIUM] : ["chromium", "chromium-browser", "google-chrome"];
  const dirs = (process.env.PATH ?? "").split(path.delimiter);
  const found = names
    .flatMap((name) => (name.includes(path.sep) ? name : dirs.map((dir) => path.join(dir, name))))
    .find(existsSync);
  if (!found)
    throw new Error(`no browser found (tried ${names.join(", ")}); install Chromium or set CHROMIUM to its path`);
  return found;
}

const VIEWPORT = { width: 1440, height: 900 };

interface Fixtures {
  /** The origins that the page may contact. A test adds those of any other cluster that it starts. */
  origins: string[];
  /** Opens a route of the console, and signs in with the user's token. */
  signIn: (user: User, route: string, node?: Node) => Promise<void>;
}

export const test = base.extend<Fixtures, { cluster: Cluster; sharedWindow: BrowserContext }>({
  cluster: [
    async ({ playwright }, use, { project, workerIndex }) => {
      const http = await playwright.request.newContext({ ignoreHTTPSErrors: true });
      const cluster = new Cluster(http, path.join(project.outputDir, `cluster-${workerIndex}`), await findPorts());
      try {
        await cluster.start();
        await use(cluster);
      } finally {
        await cluster.stop();
      }
    },
    { scope: "worker" },
  ],

  // With a profile on disk and certificates that it trusts, Chromium caches the bundle and its compiled code.
  // It does not with ignoreHTTPSErrors.
  sharedWindow: [
    async ({ playwright, headless, cluster }, use) => {
      const context = await playwright.chromium.launchPersistentContext("", {
        executablePath: findChromium(),
        headless,
        // Chromium does not support its sandbox when it runs as root.
        chromiumSandbox: process.getuid?.() !== 0,
        args: [
          "--disable-gpu",
          "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
          `--ignore-certificate-errors-spki-list=${cluster.publicKeyHashes}`,
        ],
        baseURL: `${cluster.nodes[0].url}/ui/`,
        viewport: VIEWPORT,
        reducedMotion: "reduce",
        timezoneId: "Asia/Kolkata",
      });
      context.setDefaultTimeout(60_000);
      await context.addInitScript(() => {
        addEventListener("securitypolicyviolation", (event) => {
          throw new Error(`CSP violation: ${event.violatedDirective} ${event.blockedURI}`);
        });
      });
      await use(context);
      await context.close();
    },
    { scope: "worker" },
  ],

  origins: ({ cluster }, use) => use([cluster.issuer, ...cluster.nodes.map(({ url }) => url)]),

  // Loading the application in a new tab takes longer than most tests, so a test that ends on the first node signs
  // out and leaves its tab to the next. Signing out discards all data and the state of every page.
  page: async ({ sharedWindow, cluster, origins }, use) => {
    const page = sharedWindow.pages()[1] ?? (await sharedWindow.newPage()); // the first tab keeps the window open
    await cluster.startStoppedNodes();
    // Every test fails on a CSP violation, an external request or an uncaught exception (HF-21.2).
    const problems: string[] = [];
    const onError = (error: Error) => problems.push(error.message);
    const onRequest = (request: Request) => {
      if (!origins.includes(new URL(request.url()).origin)) problems.push(`external request: ${request.url()}`);
    };
    page.on("pageerror", onError).on("request", onRequest);
    await use(page);
    await page.unrouteAll({ behavior: "ignoreErrors" }); // or the next test would get this one's responses
    if (page.url().startsWith(cluster.nodes[0].url)) {
      // A dialog may cover these buttons.
      const buttons = page.locator("[aria-label=Dismiss], [aria-label='Sign out']");
      await buttons.evaluateAll((all: HTMLElement[]) => all.map((element) => element.click()));
      await page.setViewportSize(VIEWPORT);
    } else {
      await page.close();
    }
    page.off("pageerror", onError).off("request", onRequest);
    expect(problems).toEqual([]);
  },

  signIn: ({ page, cluster }, use) =>
    use(async (user, route, node = cluster.nodes[0]) => {
      if (page.url().startsWith(node.url)) await open(page, route);
      else await page.goto(`${node.url}/ui/${route}`);
      await submitToken(page, cluster.tokens[user]);
      await expect(button(page, "Sign out")).toBeVisible();
    }),
});

export const panel = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
export const row = (page: Page, text: string | RegExp) => page.getByRole("row").filter({ hasText: text });
export const navigate = (page: Page, name: string) =>
  page.getByRole("navigation").getByRole("link", { name, exact: true }).click();

export async function submitToken(page: Page, token: string) {
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
}

export async function signInWithOidc(page: Page, login: string) {
  await page.context().clearCookies(); // ends an earlier test's session at the provider
  await button(page, "Sign in with corp").click();
  await page.locator("[name=login]").fill(login);
  await page.locator("[name=password]").fill("any");
  await page.keyboard.press("Enter");
  await button(page, "Continue").click();
}

/** Opens a route as a link would, which is much faster than loading the application again. */
export async function open(page: Page, route: string) {
  await page.getByRole("main").waitFor();
  await page.evaluate((path) => {
    history.pushState(null, "", `/ui/${path}`);
    dispatchEvent(new PopStateEvent("popstate"));
  }, route);
}

/**
 * Keeps the timers with this delay from firing, so that a test need not finish before they do. It applies from the next
 * page load, so sign in at another node than the first. That also keeps later tests from using the tab.
 */
export async function disableTimers(page: Page, delayMs: number) {
  await page.addInitScript((disabled) => {
    for (const name of ["setTimeout", "setInterval"] as const) {
      const start = window[name];
      const filtered = (fn: TimerHandler, ms?: number, ...args: unknown[]) =>
        ms === disabled ? 0 : start(fn, ms, ...args);
      Object.assign(window, { [name]: filtered });
    }
  }, delayMs);
}

/** Takes a backup on the Cluster page, and requires that it can be restored. */
export async function downloadBackup(page: Page) {
  await button(page, "Take a backup…").click();
  const [download] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
  expect(download.suggestedFilename()).toMatch(/^holdfast-\d{8}T\d{6}Z\.hfb$/);
  execFileSync(BINARY, ["backup", "verify", await download.path()]);
}

/** Requires that axe has no serious or critical finding in either theme. */
export async function expectAccessible(page: Page) {
  await expect(page.getByRole("status", { name: "Loading" })).toHaveCount(0);
  // Each change of theme restyles the whole page, so the current one is checked first, and the other is kept.
  const isDark = await page.evaluate(() => matchMedia("(prefers-color-scheme: dark)").matches);
  const themes = isDark ? (["dark", "light"] as const) : (["light", "dark"] as const);
  for (const colorScheme of themes) {
    await page.emulateMedia({ colorScheme });
    await expect(page.locator("html")).toHaveAttribute("data-mantine-color-scheme", colorScheme);
    await page.evaluate(() =>
      Promise.allSettled(
        document
          .getAnimations()
          .filter((a) => a instanceof CSSTransition)
          .map((a) => a.finished),
      ),
    );
    // A document needs axe only once. The console has no frames, so axe does not need the second tab that it
    // otherwise opens. Only the colors differ between the themes.
    const axeSource = (await page.evaluate(() => "axe" in window)) ? "/* already loaded */" : undefined;
    const runOnly = colorScheme === themes[0] ? undefined : ["color-contrast", "link-in-text-block"];
    const { violations } = await new AxeBuilder({ page, axeSource })
      .setLegacyMode()
      .options({ resultTypes: ["violations"], preload: false, runOnly })
      .analyze();
    const findings = violations
      .filter(({ impact }) => impact === "serious" || impact === "critical")
      .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
    expect.soft(findings, `${page.url()} in the ${colorScheme} theme`).toEqual([]);
  }
}
