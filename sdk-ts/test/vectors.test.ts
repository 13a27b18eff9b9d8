/** Checks the test vectors that all SDKs share. See also breaker.test.ts and names.test.ts. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { judge } from "../src/breaker.js";
import { callError } from "../src/call_error.js";
import { HoldfastError, retryable, SERVER_REASONS } from "../src/errors.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import { DeadlinesSchema, StampSchema } from "../src/gen/holdfast/v1/types_pb.js";
import { Hold } from "../src/hold.js";
import { createClient } from "../src/index.js";
import { pause } from "../src/retry.js";
import { endWorlds, granted, World } from "./fakes.js";
import { Server } from "./server.js";
import { read } from "./vectors.js";

after(endWorlds);

/** Asserts that 2,000 samples stay within [min, max] and come within 5% of both bounds. */
function between(draw: () => number, least: number, most: number): void {
  const drawn = Array.from({ length: 2000 }, draw);
  const [low, high] = [Math.min(...drawn), Math.max(...drawn)];
  const slack = (most - least) / 20;
  const said = `${low} to ${high}`;
  assert.ok(low >= least && low <= least + slack, said);
  // The vectors round their bounds up to whole milliseconds.
  assert.ok(high <= most && high >= most - slack - 1, said);
}

interface Backoff {
  failures: number;
  retry_after_ms?: number;
  least_ms?: number;
  most_ms: number;
}

describe("HF-11.7: retry backoff", () => {
  for (const c of (read("backoff.json") as { cases: Backoff[] }).cases) {
    test(JSON.stringify(c), () => {
      const e = new HoldfastError("RATE_LIMITED");
      e.retryAfterMs = c.retry_after_ms ?? 0;
      between(() => pause(c.failures, e), c.least_ms ?? 0, c.most_ms);
    });
  }
});

interface Renewal {
  ttl_ms: number;
  failures: number;
  least_ms: number;
  most_ms: number;
  risk_ms: number;
}

describe("HF-11.1, HF-11.3: renewal schedule and at-risk threshold", () => {
  for (const c of (read("renewal.json") as { cases: Renewal[] }).cases) {
    test(JSON.stringify(c), () => {
      const w = new World({ ttlMs: c.ttl_ms });
      between(() => w.session.untilRenewal(c.failures), c.least_ms, c.most_ms);
      w.now = w.start + c.risk_ms - 1;
      w.session.inspectOnce();
      assert.equal(w.session.atRisk, false);
      w.now++;
      w.session.inspectOnce();
      assert.equal(w.session.atRisk, true);
    });
  }
});

interface Usable {
  name: string;
  anchors: [Anchor, ...Anchor[]];
  session_ms: number;
  lease_ms?: number;
  max_hold_ms?: number;
  trip_ms: number;
  safety_margin_ms?: number;
  usable_ms: number;
}

interface Anchor {
  sent_ms: number;
  time_ms: number;
}

describe("HF-2.9, HF-11.2: local deadline of a handle", () => {
  for (const c of (read("usable.json") as { cases: Usable[] }).cases) {
    test(c.name, () => {
      const [first, ...others] = c.anchors;
      const w = new World({
        start: first.sent_ms,
        timeMs: first.time_ms,
        sessionMs: c.session_ms,
        tripMs: c.trip_ms,
        marginMs: c.safety_margin_ms ?? 0,
      });
      const deadlines = { sessionMs: BigInt(c.session_ms) };
      for (const { sent_ms: sent, time_ms: timeMs } of others) {
        const stamp = create(StampSchema, { timeMs: BigInt(timeMs) });
        const at = { sent, took: c.trip_ms };
        w.session.anchor(at, stamp, create(DeadlinesSchema, deadlines));
      }
      const hold = new Hold(w.submit(), w.session.newLine(), granted(1n).grant!, 0n);
      hold.leaseMs = c.lease_ms ?? 0;
      hold.maxHoldMs = c.max_hold_ms ?? 0;
      assert.ok(Math.abs(hold.usable() - c.usable_ms) <= 1, `valid until ${hold.usable()}`);
    });
  }
});

interface Failure {
  code: string;
  reason?: keyof typeof ErrorReason;
  sdk: string;
  unavailable: boolean;
  retry: boolean;
  breaker: string;
}

describe("HF-11.10: error classification", () => {
  const { cases } = read("errors.json") as { cases: Failure[] };
  const codes = Object.entries(Code).map(([name, code]) => [name.toLowerCase(), code] as const);

  for (const c of cases) {
    test(`${c.code} ${c.reason ?? ""}`, () => {
      const [, code] = codes.find(([name]) => name === c.code.replaceAll("_", ""))!;
      const value = create(ErrorSchema, { reason: ErrorReason[c.reason ?? "UNSPECIFIED"] });
      const details = c.reason === undefined ? [] : [{ desc: ErrorSchema, value }];
      const e = callError(new ConnectError("no", code as Code, undefined, details), "http://one:1");
      assert.deepEqual(
        { sdk: e.reason, unavailable: e.unavailable, retry: retryable(e), breaker: judge(e) },
        { sdk: c.sdk, unavailable: c.unavailable, retry: c.retry, breaker: c.breaker },
      );
    });
  }

  test("the SDK and the vectors cover every ErrorReason", () => {
    const contract = Object.keys(ErrorReason).filter((name) => !/^\d+$|^UNSPECIFIED$/.test(name));
    assert.deepEqual([...SERVER_REASONS].sort(), contract.sort());
    const told = new Set(cases.flatMap((c) => c.reason ?? []));
    assert.deepEqual([...told].sort(), contract);
  });
});

interface Text {
  text: string;
  repeat?: number;
  tail?: string;
  valid: boolean;
}

describe("HF-1.1, HF-1.2: name validation by the server", () => {
  const { names, namespaces } = read("names.json") as { names: Text[]; namespaces: Text[] };
  const whole = (c: Text): string => c.text.repeat(c.repeat ?? 1) + (c.tail ?? "");
  let server: Server;
  before(async () => void (server = await Server.start()));
  after(() => server.stop());

  /** Returns the granted name, or the error reason if the acquire fails. */
  async function acquire(namespace: string, name: string): Promise<string> {
    const client = createClient({ endpoints: server.url, namespace });
    try {
      const { claims } = await client.lock(name).acquire();
      return claims[0]!.name;
    } catch (e) {
      if (e instanceof HoldfastError) return e.reason;
      throw e;
    } finally {
      await client.close();
    }
  }

  test("locks", async () => {
    for (const c of names) {
      const name = whole(c);
      assert.equal(await acquire("", name), c.valid ? name : "INVALID_NAME", JSON.stringify(c));
    }
  });

  test("namespaces", async () => {
    for (const c of namespaces) {
      const said = await acquire(whole(c), "a");
      if (c.valid) assert.equal(said, "a", JSON.stringify(c));
      else assert.match(said, /^INVALID_/, JSON.stringify(c));
    }
  });
});
