/** Checks the test vectors that all SDKs share. See also breaker.test.ts and names.test.ts. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { HoldfastError, isRetryable, SERVER_REASONS } from "../src/errors.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import { DeadlinesSchema, StampSchema } from "../src/gen/holdfast/v1/types_pb.js";
import { createClient } from "../src/index.js";
import { Hold } from "../src/session/state.js";
import { classify } from "../src/transport/breaker.js";
import { callError } from "../src/transport/call_error.js";
import { parseEndpoint } from "../src/transport/endpoint.js";
import { retryDelay } from "../src/transport/retry.js";
import { granted, SessionFixture } from "./support/session_fixture.js";
import { readVectors } from "./support/vectors.js";

/** Asserts that 2,000 samples stay within [min, max] and come within 5% of both bounds. */
function assertFillsRange(sample: () => number, min: number, max: number): void {
  const samples = Array.from({ length: 2000 }, sample);
  const [low, high] = [Math.min(...samples), Math.max(...samples)];
  const slack = (max - min) / 20;
  const range = `${low} to ${high}`;
  assert.ok(low >= min && low <= min + slack, range);
  // The vectors round their bounds up to whole milliseconds.
  assert.ok(high <= max && high >= max - slack - 1, range);
}

interface Backoff {
  failures: number;
  retry_after_ms?: number;
  min_ms?: number;
  max_ms: number;
}

describe("HF-11.7: retry backoff", () => {
  for (const c of (readVectors("backoff.json") as { cases: Backoff[] }).cases) {
    test(JSON.stringify(c), () => {
      const e = new HoldfastError("RATE_LIMITED");
      e.retryAfterMs = c.retry_after_ms ?? 0;
      assertFillsRange(() => retryDelay(c.failures, e), c.min_ms ?? 0, c.max_ms);
    });
  }
});

interface Renewal {
  ttl_ms: number;
  failures: number;
  min_ms: number;
  max_ms: number;
  risk_ms: number;
}

describe("HF-11.1, HF-11.3: renewal schedule and at-risk threshold", () => {
  for (const c of (readVectors("renewal.json") as { cases: Renewal[] }).cases) {
    test(JSON.stringify(c), () => {
      const f = new SessionFixture({ ttlMs: c.ttl_ms });
      assertFillsRange(() => f.session.keepalive.nextDelay(c.failures), c.min_ms, c.max_ms);
      f.now = f.start + c.risk_ms - 1;
      f.session.checkDeadlines();
      assert.equal(f.session.atRisk, false);
      f.now++;
      f.session.checkDeadlines();
      assert.equal(f.session.atRisk, true);
    });
  }
});

interface ValidityCase {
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
  for (const c of (readVectors("usable.json") as { cases: ValidityCase[] }).cases) {
    test(c.name, () => {
      const [first, ...others] = c.anchors;
      const f = new SessionFixture({
        start: first.sent_ms,
        timeMs: first.time_ms,
        sessionMs: c.session_ms,
        rttMs: c.trip_ms,
        marginMs: c.safety_margin_ms ?? 0,
      });
      const deadlines = { sessionMs: BigInt(c.session_ms) };
      for (const { sent_ms: sentAt, time_ms: timeMs } of others) {
        const stamp = create(StampSchema, { timeMs: BigInt(timeMs) });
        const timing = { sentAt, rttMs: c.trip_ms };
        f.session.updateAnchor(timing, stamp, create(DeadlinesSchema, deadlines));
      }
      const hold = new Hold(f.submit(), f.session.newOwner(), granted(1n).grant!, 0n);
      hold.leaseDeadline = c.lease_ms ?? 0;
      hold.maxHoldDeadline = c.max_hold_ms ?? 0;
      assert.ok(Math.abs(hold.validUntil() - c.usable_ms) <= 1, `valid until ${hold.validUntil()}`);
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
  const { cases } = readVectors("errors.json") as { cases: Failure[] };
  const codes = Object.entries(Code).map(([name, code]) => [name.toLowerCase(), code] as const);

  for (const c of cases) {
    test(`${c.code} ${c.reason ?? ""}`, () => {
      const [, code] = codes.find(([name]) => name === c.code.replaceAll("_", ""))!;
      const value = create(ErrorSchema, { reason: ErrorReason[c.reason ?? "UNSPECIFIED"] });
      const details = c.reason === undefined ? [] : [{ desc: ErrorSchema, value }];
      const e = callError(new ConnectError("no", code as Code, undefined, details), "http://one:1");
      assert.deepEqual(
        { sdk: e.reason, unavailable: e.unavailable, retry: isRetryable(e), breaker: classify(e) },
        { sdk: c.sdk, unavailable: c.unavailable, retry: c.retry, breaker: c.breaker },
      );
    });
  }

  test("the SDK and the vectors cover every ErrorReason", () => {
    const schemaReasons = Object.keys(ErrorReason).filter((name) => !/^\d+$|^UNSPECIFIED$/.test(name));
    assert.deepEqual([...SERVER_REASONS].sort(), schemaReasons.sort());
    const covered = new Set(cases.flatMap((c) => c.reason ?? []));
    assert.deepEqual([...covered].sort(), schemaReasons);
  });
});

test("HF-11.34: endpoints", () => {
  const { endpoints } = readVectors("endpoints.json") as {
    endpoints: { text: string; valid: boolean; scheme: string; host: string; port: number; prefix: string }[];
  };
  assert.ok(endpoints.length > 0);
  for (const { text, valid, scheme, host, port, prefix } of endpoints) {
    if (valid) {
      const { origin } = new URL(`${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}`);
      assert.equal(parseEndpoint(text), origin + prefix);
    } else {
      const expected = { reason: "INVALID_ARGUMENT", field: "endpoints", message: /^(?!.*secret)/ };
      assert.throws(() => createClient({ endpoints: text }), expected, text);
    }
  }
});
