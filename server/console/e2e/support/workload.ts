import { expect } from "@playwright/test";
import type { Cluster } from "./cluster";

/** Opens a session that outlives the test without being renewed. */
export async function openClient(cluster: Cluster, namespace: string, metadata: string, request: object = {}) {
  const { sessionId } = await cluster.call(
    "SessionService/OpenSession",
    { namespace, metadata, ttl: "3600s" },
    "worker",
  );
  let requestId = 0;
  const acquire = async (name: string, fields: object = {}) => {
    const operations = [{ acquire: { name, wait: "3600s", requestId: ++requestId, ...request, ...fields } }];
    const { results } = await cluster.call("LockService/Execute", { sessionId, operations }, "worker");
    expect(results[0].error).toBeUndefined();
    return results[0].acquire;
  };
  return { sessionId: sessionId as string, acquire };
}

/** Creates a chain in which `mailer` waits for `invoicer`, which waits for `exporter`. */
export async function createChain(cluster: Cluster, namespace: string) {
  const exporter = await openClient(cluster, namespace, "exporter, batch-1, pid 11", { metadata: "monthly export" });
  const invoicer = await openClient(cluster, namespace, "invoicer, batch-2, pid 12");
  const mailer = await openClient(cluster, namespace, "mailer, batch-3, pid 13");
  const { grant } = await exporter.acquire("billing/ledger");
  const outer = await invoicer.acquire("billing/invoices");
  // As in the Go and TypeScript SDKs, a nested acquire has its own owner.
  await invoicer.acquire("billing/ledger", { owner: "inner", parents: [{ grantId: outer.grant.id }] });
  await mailer.acquire("billing/invoices");
  return { sessionId: exporter.sessionId, grantId: grant.id as string };
}

/** Makes two clients acquire two locks in opposite order. */
export async function createDeadlock(cluster: Cluster, namespace: string, label: string) {
  const first = await openClient(cluster, namespace, `${label} 1`, { owner: label, metadata: label });
  const second = await openClient(cluster, namespace, `${label} 2`, { owner: label, metadata: label });
  await first.acquire(`${label}-a`);
  await second.acquire(`${label}-b`);
  await first.acquire(`${label}-b`);
  await second.acquire(`${label}-a`);
  return first;
}
