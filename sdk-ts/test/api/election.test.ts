/** Elections, against a real server and a fake one that injects failures. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";

import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason } from "../../src/gen/holdfast/v1/errors_pb.js";
import { LockEventKind, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { Mode } from "../../src/gen/holdfast/v1/types_pb.js";
import { type Client, createClient, HoldfastError } from "../../src/index.js";
import { fakeClient, rejection } from "../support/fake_client.js";
import { eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
  other = createClient({ endpoints: server.url });
});

after(async () => {
  await client.close({ release: true });
  await other.close({ release: true });
  await server.stop();
});

describe("elections", () => {
  test("HF-11.38: resigning withdraws a pending campaign", async () => {
    const n = uniqueName();
    const leading = await other.election(n).campaign();
    const election = client.election(n);
    const withdrawn = assert.rejects(election.campaign(), { reason: "CANCELLED" });
    await waitForWaiters(other, n, 1);
    await election.resign();
    await withdrawn;
    await leading.release();
    await eventually(async () => (await election.leader()) === undefined);
    await (await election.campaign()).release();
  });

  test("an observer sees successive leaders", async () => {
    const n = uniqueName();
    const election = client.election(n);
    assert.equal(await election.leader(), undefined);
    const seen: string[] = [];
    const observed = (async () => {
      for await (const leader of other.election(n).observe()) {
        seen.push(leader.value);
        if (leader.value === "b") return leader;
      }
      return undefined;
    })();
    const a = await election.campaign("a");
    await eventually(() => seen.includes("a"));
    assert.equal((await other.election(n).leader())?.token, a.token);
    const next = other.election(n).campaign("b");
    await waitForWaiters(client, n, 1);
    await election.resign();
    const b = await next;
    assert.equal((await observed)?.token, b.token);
    await b.release();
  });
});

test("an observer recovers from an outage", async (t) => {
  let watches = 0;
  const client = fakeClient(
    t,
    ({ service }) =>
      service(LockService, {
        async *watchLocks(_, { signal }) {
          watches++;
          yield { kind: LockEventKind.PROGRESS };
          await once(signal, "abort");
        },
        getLock() {
          if (watches === 1) throw rejection(ErrorReason.NO_QUORUM);
          return { lock: { holders: [{ mode: Mode.EXCLUSIVE, metadata: "one", grant: { token: 1n } }] } };
        },
      }),
    100,
  );
  const leaders = client.election("boss").observe();
  assert.equal((await leaders.next()).value?.value, "one");
  await leaders.return();
});

test("a lagging observer skips reads for earlier leaders", async (t) => {
  let reads = 0;
  const client = fakeClient(t, ({ service }) =>
    service(LockService, {
      async *watchLocks() {
        await Promise.resolve();
        for (const token of [1n, 2n, 3n, 4n]) yield { kind: LockEventKind.GRANTED, claims: [{ name: "boss" }], token };
        throw new ConnectError("end of script", Code.PermissionDenied);
      },
      getLock() {
        reads++;
        return { lock: { holders: [{ mode: Mode.EXCLUSIVE, grant: { token: 3n } }] } };
      },
    }),
  );
  const leaders = client.election("boss").observe();
  assert.equal((await leaders.next()).value?.token, 3n);
  await assert.rejects(leaders.next(), /end of script/);
  assert.equal(reads, 2); // one each for the first and last events
});

test("an observer stops on abort even if the abort reason is a retryable error", async (t) => {
  const signal = AbortSignal.abort(new HoldfastError("NO_QUORUM", "unrelated call failed"));
  const client = fakeClient(t, () => undefined);
  await assert.rejects(client.election("boss").observe({ signal }).next(), {
    reason: "CANCELLED",
    cause: signal.reason,
  });
});
