/** Admin calls, against a fake server that injects failures. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Code, ConnectError } from "@connectrpc/connect";

import { AdminService } from "../../src/gen/holdfast/v1/admin_pb.js";
import { ErrorReason } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import type { Client as WebClient } from "../../src/web.js";
import { fakeClient, rejection, scriptedClient } from "../support/fake_client.js";

describe("HF-11.7: a removal whose retry finds the grant gone", () => {
  const { NO_QUORUM, NOT_HOLDER, OUTCOME_UNKNOWN, RATE_LIMITED } = ErrorReason;
  const removals = {
    revokeGrant: (c: WebClient) => c.admin.revokeGrant("7-1"),
    releaseDetached: (c: WebClient) => c.releaseDetached("7-1"),
  };
  for (const [name, remove] of Object.entries(removals)) {
    test(`${name} succeeds only if an earlier attempt may have taken effect`, async (t) => {
      let errors: Error[] = [];
      const fail = (): never => {
        throw errors.shift() ?? rejection(NOT_HOLDER);
      };
      const client = fakeClient(t, (router) => {
        router.service(AdminService, { revokeGrant: fail });
        router.service(LockService, { release: fail });
      });
      for (const first of [rejection(OUTCOME_UNKNOWN), new ConnectError("bad gateway", Code.Unavailable)]) {
        errors = [first];
        await remove(client);
      }
      errors = [rejection(NO_QUORUM), rejection(RATE_LIMITED)];
      await assert.rejects(remove(client), { reason: "NOT_HOLDER" });
    });
  }

  test("a refused connection had no effect, unlike one that was reset", async (t) => {
    const failures: ("refused" | "reset" | undefined)[] = ["refused", undefined, "reset"];
    const { admin } = scriptedClient(t, (call) => {
      const failure = failures.shift();
      if (failure === undefined) call.end(rejection(NOT_HOLDER));
      else call.disconnect(failure);
    });
    await assert.rejects(admin.revokeGrant("7-1"), { reason: "NOT_HOLDER" });
    await admin.revokeGrant("7-1");
  });
});

test("HF-11.7: a call that times out reports an unknown outcome only if an attempt had one", async (t) => {
  for (const [first, reason] of [
    [ErrorReason.OUTCOME_UNKNOWN, "OUTCOME_UNKNOWN"],
    [ErrorReason.NO_QUORUM, "UNAVAILABLE"],
  ] as const) {
    let attempts = 0;
    const renew = (): never => {
      throw attempts++ === 0 ? rejection(first) : rejection(ErrorReason.NO_QUORUM, 60n);
    };
    const client = fakeClient(t, ({ service }) => service(LockService, { renew }));
    await assert.rejects(client.renewDetached("7-1"), { reason });
  }
});
