import assert from "node:assert/strict";
import { test } from "node:test";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { fakeClient } from "../support/fake_client.js";

test("HF-11.13: the error names endpoints and clusters", async (t) => {
  const logged: string[] = [];
  const client = fakeClient(
    t,
    ({ service }, baseUrl) => service(LockService, { getLock: () => ({ cluster: { clusterId: `c-${baseUrl.at(-1)!}` } }) }),
    { endpoints: ["one:1", "two:2"], logger: { error: (line) => logged.push(line) } },
  );
  const message = "endpoints belong to different clusters: http://one:1 is in c-1, http://two:2 is in c-2";
  await assert.rejects(client.acquireDetached("a"), { reason: "FORKED", message: new RegExp(message) });
  assert.deepEqual(logged, [`holdfast: ${message}`]);
});
