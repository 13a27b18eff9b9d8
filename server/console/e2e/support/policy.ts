import { expect, type Page } from "@playwright/test";
import type { Cluster } from "./cluster";
import { button } from "./fixtures";

export type Entry = Record<string, unknown>;

/** Changes the policy as another administrator would. */
export async function changePolicy(cluster: Cluster, change: (policy: { roles: Entry[]; quotas: Entry[] }) => void) {
  const { policy } = await cluster.call("AuthService/GetPolicy", {});
  change(policy);
  await cluster.call("AuthService/SetPolicy", { policy });
}

export async function apply(page: Page) {
  await button(page, "Apply").click();
  await expect(page.getByRole("dialog")).toBeHidden();
}
