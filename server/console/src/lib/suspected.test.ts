import { create } from "@bufbuild/protobuf";
import { SuspectedDeadlockSchema } from "@gen/admin_pb";
import { expect, test } from "@playwright/test";
import { describeSuspected } from "./suspected";

const describe = (...ids: bigint[]) =>
  describeSuspected(create(SuspectedDeadlockSchema, { sessions: ids.map((sessionId) => ({ sessionId })) }));

test("a session that waits for itself may only be slow", () => {
  expect(describe(1n).title).toContain("its own grant");
  expect(describe(1n).advice).toMatch(/harmless.*revoke/);
});

test("a cycle with a hidden session is still one between sessions", () => {
  expect(describe(1n, 0n).title).toContain("each other");
  expect(describe(1n, 0n).advice).not.toContain("harmless");
});
