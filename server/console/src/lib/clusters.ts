import { equals } from "@bufbuild/protobuf";
import { type Policy, PolicySchema, type Quota, QuotaSchema } from "@gen/auth_pb";
import type { GetDirectoryResponse } from "@gen/namespace_pb";
import { createStore } from "./store";

/** What a change of access concerns. Without either member, that is every cluster. */
export interface Reach {
  /** The change concerns only the homes of these namespaces. */
  namespaces?: string[];
  /** The change is to an API token, which the directory cluster passes on. */
  token?: boolean;
}

/** The last change that was made on the current page. */
export const lastChange = createStore<Reach | undefined>(undefined);

/** Only the quota of a namespace is known to concern one cluster. Any other may have a role with the same name. */
export function reachOf(before: Policy, after: Policy): Reach {
  const notIn = (policy: Policy) => (quota: Quota) => !policy.quotas.some((other) => equals(QuotaSchema, quota, other));
  const changed = [...before.quotas.filter(notIn(after)), ...after.quotas.filter(notIn(before))];
  const namespaces = changed.map(({ namespace }) => namespace);
  const onlyQuotas = equals(PolicySchema, { ...before, quotas: [] }, { ...after, quotas: [] });
  return onlyQuotas && namespaces.every((name) => name !== "" && name !== "*") ? { namespaces } : {};
}

/** Returns the clusters that a change concerns, but does not reach from the responding one. */
export function clustersLeft(directory: GetDirectoryResponse, { namespaces, token }: Reach) {
  const homeOf = (name: string) =>
    directory.namespaces.find(({ namespace }) => namespace === name)?.cluster ?? directory.directory;
  const homes = namespaces?.map(homeOf);
  return directory.clusters.filter(
    // Only the directory cluster reports others as ready.
    ({ name, forgotten, ready }) =>
      name !== directory.cluster && !forgotten && !(token && ready) && (homes?.includes(name) ?? true),
  );
}
