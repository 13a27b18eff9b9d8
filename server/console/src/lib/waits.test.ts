import { create } from "@bufbuild/protobuf";
import { type Wait, WaitSchema } from "@gen/browse_pb";
import { BlockerKind, FreezeSchema } from "@gen/types_pb";
import { expect, test } from "@playwright/test";
import { findRootBlockers } from "./waits";

const holder = (owner: string, grantId: bigint) => ({ owner, grantId, kind: BlockerKind.HOLDER });
const queued = (owner: string) => ({ owner, grantId: 0n, kind: BlockerKind.WAITER });
const wait = (owner: string, ...blockers: ReturnType<typeof holder>[]) =>
  create(WaitSchema, { waiter: { owner }, blockers: blockers.map((blocker) => ({ blocker })) });
const roots = (...waits: Wait[]) =>
  findRootBlockers(waits, []).map((root) => `${root.step.blocker?.owner}: ${[...root.blocked].map((w) => w.owner)}`);

test("a chain is attributed to the holder that is not waiting", () => {
  expect(roots(wait("a", holder("b", 1n)), wait("b", holder("c", 2n)))).toEqual(["c: a,b"]);
});

test("a reader behind a queued writer is attributed to every current reader", () => {
  expect(roots(wait("w", holder("r1", 1n), holder("r2", 2n)), wait("r3", queued("w")))).toEqual([
    "r1: w,r3",
    "r2: w,r3",
  ]);
});

test("a request counts once however many paths lead to the holder", () => {
  expect(roots(wait("a", holder("h", 1n)), wait("b", holder("h", 1n), queued("a")))).toEqual(["h: a,b"]);
});

test("a cycle has no root", () => {
  expect(roots(wait("a", holder("b", 1n)), wait("b", holder("a", 2n)))).toEqual([]);
});

test("freezes with the same reason are separate blockers", () => {
  const reason = "migration";
  const frozen = (name: string) =>
    create(WaitSchema, {
      waiter: { owner: name },
      blockers: [{ blocker: { kind: BlockerKind.FREEZE, name, reason } }],
    });
  const freezes = ["db/a", "db/ab"].map((prefix) => create(FreezeSchema, { prefix, reason }));
  const found = findRootBlockers(["db/a/1", "db/ab/1", "db/a/2", "db", "unlisted"].map(frozen), freezes);
  expect(found.map((root) => [...root.blocked].map((w) => w.owner))).toEqual([
    ["db/a/1", "db/a/2", "db"],
    ["db/ab/1"],
    ["unlisted"],
  ]);
});
