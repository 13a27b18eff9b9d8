// The rules of HF-15.1. The server enforces them; the console uses them to hide actions and to preview changes.
import type { Role, Rule } from "@gen/auth_pb";

export const LOCK_ACTIONS = ["read", "lock", "revoke"];
export const CLUSTER_ACTIONS = ["monitor", "operate", "audit", "admin"];

const IMPLIED: Record<string, string> = { lock: "read", revoke: "read", operate: "monitor" };

export type RuleFields = Pick<Rule, "actions" | "namespace" | "prefix">;
export type RoleFields = Pick<Role, "name" | "subjects"> & { rules: RuleFields[] };

/** Reports whether the rules allow an action on the cluster, or on a name and all names below it. */
export function allows(rules: RuleFields[], action: string, namespace = "", name = ""): boolean {
  return rules.some(
    (rule) =>
      rule.actions.includes("admin") ||
      (rule.actions.some((granted) => granted === action || IMPLIED[granted] === action) &&
        (rule.namespace === "*" || rule.namespace === namespace) &&
        (!rule.prefix || `${name}/`.startsWith(`${rule.prefix}/`))),
  );
}

/** Reports whether the rules allow reading any lock of a namespace or, without one, of any namespace. */
export const readsAny = (rules: RuleFields[], namespace?: string) =>
  rules.some((rule) => allows([rule], "read", namespace ?? rule.namespace, rule.prefix));

const ADMINS: RoleFields = {
  name: "system:admins",
  subjects: ["system:admin", "system:admins"],
  rules: [{ actions: ["admin"], namespace: "", prefix: "" }],
};

const matches = (subject: string, identity: string) =>
  subject.endsWith("*") ? identity.startsWith(subject.slice(0, -1)) : subject === identity;

/** Returns the roles of a caller with the given principal and groups. */
export const rolesOf = (roles: RoleFields[], identities: string[]) =>
  [ADMINS, ...roles].filter(({ subjects }) => subjects.some((s) => identities.some((id) => matches(s, id))));

/** Returns what `from` allows a caller and `to` does not, or allows only in part. */
export function lostAccess(from: RoleFields[], to: RoleFields[], identities: string[]): RuleFields[] {
  const rulesOf = (roles: RoleFields[]) => rolesOf(roles, identities).flatMap(({ rules }) => rules);
  const kept = rulesOf(to);
  return rulesOf(from)
    .map(({ actions, namespace, prefix }) => ({
      actions: actions.filter((action) => !allows(kept, action, namespace, prefix)),
      namespace,
      prefix,
    }))
    .filter(({ actions }) => actions.length > 0);
}
