import { create } from "@bufbuild/protobuf";
import { QuotaSchema } from "@gen/auth_pb";
import { expect, test } from "@playwright/test";
import { changedLimits } from "./quotas";

test("a quota of its own replaces all default limits of its kind", () => {
  const defaults = [
    create(QuotaSchema, { principal: "*", maxWaiters: 3 }),
    create(QuotaSchema, { namespace: "*", maxSessions: 20, maxGrants: 200 }),
  ];
  const own = create(QuotaSchema, { namespace: "a", maxGrants: 200, rate: 5 });
  const changes = (namespace: string, principal = "") =>
    changedLimits(defaults, [...defaults, own], { namespace, principal }).map((c) => `${c.field} ${c.from} ${c.to}`);
  expect(changes("a")).toEqual(["maxSessions 20 0", "rate 0 5", "burst 0 5"]);
  expect(changes("b")).toEqual([]);
  expect(changes("", "a")).toEqual([]);
});
