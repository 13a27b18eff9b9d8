/** HF-11.36: work does not escape its block, and a name identifies its object. */
import assert from "node:assert/strict";
import { PassThrough, Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { afterEach, beforeEach, test } from "node:test";

import { escapeSegment } from "../../src/names.js";
import { ClientFixture } from "../support/client_fixture.js";

let f: ClientFixture;
beforeEach(() => (f = new ClientFixture()));
afterEach(() => f.client.close({ release: true }));

function* rows(): Generator<number> {
  yield 1;
}

async function* asyncRows(): AsyncGenerator<number> {
  yield await Promise.resolve(1);
}

const REFUSED = { reason: "INVALID_ARGUMENT", field: "fn" };

test("a generator function is refused before the lock is acquired", async () => {
  for (const fn of [rows, asyncRows, asyncRows.bind(undefined)]) {
    await assert.rejects(f.client.lock("a").using<unknown>(fn), REFUSED);
    await assert.rejects(f.client.run(fn as never), REFUSED);
    await assert.rejects(f.client.pool("a", [1]).using<unknown>(fn), REFUSED);
    await assert.rejects(f.client.group("a", 1).run(fn), REFUSED);
    await assert.rejects(f.client.election("a").lead<unknown>("", fn), REFUSED);
    await assert.rejects(f.client.under<unknown>("1-1", fn), REFUSED);
  }
  assert.deepEqual(f.requests, []);
  const handle = await f.acquire("a");
  assert.throws(() => handle.within(rows), REFUSED);
});

test("a lazy result is refused, and the lock is released", async () => {
  const observable = { subscribe: () => undefined, pipe: () => undefined };
  const piped = new PassThrough().pipe(new PassThrough());
  const pending = [Promise.resolve(), new Promise(() => undefined)];
  for (const lazy of [rows(), asyncRows(), Readable.from([]), new ReadableStream(), observable, piped, [rows()], pending]) {
    await assert.rejects(f.client.lock("a").using(() => lazy), REFUSED);
    await assert.rejects(f.client.run(() => Promise.resolve(lazy)), REFUSED);
    await assert.rejects(f.client.election("a").lead("", () => lazy), REFUSED);
  }
  assert.equal(f.held.size, 0);
});

test("a collection or a connection is returned", async () => {
  const filled = new PassThrough();
  await pipeline(Readable.from(["row"]), filled);
  const settled = [Promise.resolve(), Promise.reject(new Error("failed"))];
  await Promise.allSettled(settled);
  for (const value of [[1], new Map(), "text", null, { next: () => 1 }, new PassThrough(), filled, settled]) {
    assert.equal(await f.client.lock("a").using(() => value), value);
  }
});

test("a name with an object's default text is refused", async () => {
  for (const name of ["orders/[object Object]", "[object Promise]/1", escapeSegment("order [object Object]")]) {
    const refused = { reason: "INVALID_ARGUMENT", field: "name" };
    await assert.rejects(f.acquire(name), refused);
    await assert.rejects(f.client.acquireDetached(name), refused);
    await assert.rejects(f.client.election(name).campaign(), refused);
  }
  assert.deepEqual(f.requests, []);
});
