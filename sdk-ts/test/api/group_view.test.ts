/** A group member's knowledge of its group. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { GroupLayout, GroupView } from "../../src/api/group_view.js";
import { ClientFixture } from "../support/client_fixture.js";

test("changes of membership postpone its read by 1 s each, and by 10 s in all", () => {
  const f = new ClientFixture();
  const view = new GroupView(f.core, new GroupLayout("g", 1), 1n, new AbortController().signal);
  for (f.now = 0; f.now < 10_000; f.now += 700) {
    view.scheduleRead();
    assert.equal(view.membersDueAt, Math.min(f.now + 1000, 10_000));
  }
});

test("only the exact name of a partition's lock identifies it", () => {
  const layout = new GroupLayout("g", 12);
  assert.equal(layout.partitionOf("g/parts/11"), 11);
  for (const name of ["g/parts/12", "g/parts/01", "g/parts/-1", "g/parts/1/x", "g/parts", "g/other/1"]) {
    assert.equal(layout.partitionOf(name), undefined, name);
  }
});
