import { expect, test } from "@playwright/test";
import { allows, lostAccess, type RuleFields } from "./access";

const rule = (actions: string, namespace = "", prefix = "") => ({ actions: actions.split(" "), namespace, prefix });
const role = (subjects: string, ...rules: RuleFields[]) => ({ name: "r", subjects: subjects.split(" "), rules });

test("actions, namespaces and prefixes match as in HF-15.1", () => {
  const cases: [RuleFields, action: string, namespace: string, name: string, allowed: boolean][] = [
    [rule("revoke", "a", "jobs"), "revoke", "a", "jobs", true],
    [rule("revoke", "a", "jobs"), "read", "a", "jobs/1", true],
    [rule("revoke", "a", "jobs"), "revoke", "a", "jobs2", false],
    [rule("revoke", "a", "jobs"), "revoke", "a", "", false],
    [rule("revoke", "a"), "revoke", "b", "jobs", false],
    [rule("read", "a"), "read", "*", "", false],
    [rule("lock", "*"), "read", "*", "", true],
    [rule("lock", "*"), "revoke", "a", "jobs", false],
    [rule("operate"), "monitor", "", "", true],
    [rule("monitor audit"), "operate", "", "", false],
    [rule("admin"), "revoke", "a", "jobs", true],
  ];
  for (const [given, action, namespace, name, allowed] of cases)
    expect(allows([given], action, namespace, name), JSON.stringify([given, action, namespace, name])).toBe(allowed);
});

test("access is lost only if no other role provides it", () => {
  const edited = role("token:a cert:b", rule("read revoke", "x", "jobs"));
  const others = [role("token:*", rule("lock", "*"))];
  const lost = (...identities: string[]) => lostAccess([edited, ...others], others, identities);
  expect(lost("token:a")).toEqual([rule("revoke", "x", "jobs")]);
  expect(lost("cert:b")).toEqual(edited.rules);
  expect(lost("cert:bb")).toEqual([]);
  expect(lost("cert:b", "system:admins")).toEqual([]);
});

test("a narrower rule loses access, and a wider one does not", () => {
  const [wide, narrow] = [[role("token:a", rule("lock", "*"))], [role("token:a", rule("lock", "x", "jobs"))]];
  expect(lostAccess(wide, narrow, ["token:a"])).toEqual([rule("lock", "*")]);
  expect(lostAccess(narrow, wide, ["token:a"])).toEqual([]);
});
