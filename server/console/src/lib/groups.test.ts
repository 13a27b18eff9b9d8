import { create } from "@bufbuild/protobuf";
import { LockSchema } from "@gen/lock_pb";
import { expect, test } from "@playwright/test";
import { groupOf, sharesOf } from "./groups";

const holder = (metadata: string, name: string, take = 0) => ({
  sessionId: 1n,
  metadata,
  grant: { claims: [{ name, take }] },
});

test("a group is recognized on its own names only", () => {
  const of = (name: string, claim: string, take = 0) =>
    groupOf(create(LockSchema, { name, holders: [holder("ann", claim, take)] }));
  expect(of("a/jobs", "a/jobs/parts/10")).toBe("a/jobs");
  expect(of("a/jobs/parts", "a/jobs/parts/0")).toBe("a/jobs");
  expect(of("a/jobs/members", "a/jobs/members", 1)).toBe("a/jobs");
  expect(of("a", "a/jobs/parts/0")).toBeUndefined();
  expect(of("club", "club/members")).toBeUndefined();
  expect(of("car", "car/parts/door")).toBeUndefined();
});

test("partitions are listed by member in numeric order, and then those without an owner", () => {
  const holders = ["ann", "bob"].map((member) => holder(member, "jobs/members", 1));
  const members = create(LockSchema, { name: "jobs/members", permits: 11, holders });
  const parts = ["0", "01", "10", "2", "11"]
    .map((partition) => `jobs/parts/${partition}`)
    .map((name) => create(LockSchema, { name, holders: [holder("ann", name)] }));
  expect(sharesOf(members, parts).map(({ owner, partitions }) => [owner?.metadata, partitions])).toEqual([
    ["ann", [0, 2, 10]],
    ["bob", []],
    [undefined, [1, 3, 4, 5, 6, 7, 8, 9]],
  ]);
});
