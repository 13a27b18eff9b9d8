import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { expect } from "@playwright/test";
import { BINARY } from "./support/cluster";
import { expectAccessible, navigate, panel, test } from "./support/fixtures";

test("an operator follows a namespace to its home", async ({ page, origins }) => {
  const args = "dev --clusters 2 --temporary --until-stdin-ends --client-port 0 --output json";
  const dev = spawn(BINARY, args.split(" "), { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(dev, "exit");
  try {
    const { c1, c2 } = JSON.parse((await once(createInterface(dev.stdout), "line"))[0]).clusters;
    origins.push(...c1, ...c2);
    const holdfast = (command: string) => execFileSync(BINARY, [...command.split(" "), "--endpoints", c1[0]]);
    holdfast("namespace create billing --cluster c2");
    holdfast("acquire ledger --namespace billing --ttl 1h");
    holdfast("namespace move billing --to c1 --drain-timeout 1h --detach");

    await page.goto(`${c1[0]}/ui/namespaces?filter=Bill`);
    await expect(panel(page, "Clusters")).toContainText(/c1 This cluster.*Directory.*Ready.*c2.*Member.*Ready/);
    await expect(panel(page, "Homes")).toContainText(/billing.*Draining c2 to c1, 1 grant left/);
    await expect(page.getByRole("link", { name: "billing" })).toHaveAttribute("href", `${c2[0]}/ui/locks?ns=billing`);
    await expectAccessible(page);

    // HF-30.15
    holdfast("role set team --subject token:team --rule lock:* --local");
    await page.goto(`${c1[0]}/ui/roles`);
    await expect(page.getByRole("link", { name: "cluster c2" })).toHaveAttribute("href", `${c2[0]}/ui/roles`);
    await page.getByRole("button", { name: "Edit…" }).click();
    await page.getByRole("button", { name: "Delete…" }).click();
    await page.getByRole("button", { name: "Apply" }).click();
    await expect(page.getByRole("main").getByRole("alert")).toContainText(
      /The change is incomplete.*but not in cluster c2/,
    );

    await page.goto(`${c1[0]}/ui/locks?ns=billing`);
    await page.getByRole("link", { name: "Open this page in cluster c2" }).first().click();
    await expect(page.getByRole("main")).toContainText("ledger");
    await navigate(page, "Namespaces");
    await expect(panel(page, "Clusters")).toContainText("This is a copy of the directory");
  } finally {
    dev.stdin.end();
    await exited;
  }
});
