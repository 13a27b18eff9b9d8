/** The default session metadata (HF-11.19). */
import assert from "node:assert/strict";
import { hostname } from "node:os";
import { test } from "node:test";

import { webPlatform } from "../../src/platform/browser.js";
import { processMetadata } from "../../src/platform/metadata.js";
import { connectTo, PATIENT, Server, uniqueName } from "../support/server.js";

const host = hostname().slice(0, 64);

test("the default is bounded and contains no argument", () => {
  const execPath = "/bin/node";
  const cases: [argv: string[], execArgv: string[], program: string][] = [
    [[execPath, "/srv/billing.js", "secret"], [], "billing.js"],
    [[execPath, "/secret"], ["-e", "code"], "node"],
    [[execPath, "/secret"], ["--eval=code"], "node"],
    [["/srv/billing.js", "/secret"], [], "node"],
    [[execPath], [], "node"],
    [[execPath, `/a${"🔒".repeat(100)}`], [], `a${"🔒".repeat(63)}`],
  ];
  for (const [argv, execArgv, program] of cases) {
    assert.equal(processMetadata({ argv, execArgv, execPath, pid: 42 }), `${program}, ${host}, pid 42`);
  }
});

test("a browser reports only the host of its page", (t) => {
  assert.equal(webPlatform().metadata, "web, unknown host");
  Reflect.set(globalThis, "location", new URL("https://shop.example.com/secret?secret"));
  t.after(() => Reflect.deleteProperty(globalThis, "location"));
  assert.equal(webPlatform().metadata, "browser, shop.example.com");
});

test("sessions and detached grants carry the metadata", async (t) => {
  const server = await Server.start();
  t.after(() => server.stop());
  for (const metadata of [undefined, "", "mine"]) {
    await using client = connectTo(server, { metadata });
    const expected = metadata ?? `metadata.test.js, ${host}, pid ${process.pid}`;
    const [held, detached, repeatable] = [uniqueName(), uniqueName(), uniqueName()];
    await using handle = await client.lock(held).acquire();
    await client.acquireDetached(client.lock(detached), { ttlMs: PATIENT.ttlMs });
    await client.acquireDetached(client.lock(repeatable), { nonce: repeatable, ttlMs: PATIENT.ttlMs });
    assert.equal((await client.getLock(handle.name)).holders[0]?.sessionMetadata, expected);
    assert.equal((await client.getLock(detached)).holders[0]?.metadata, expected);
    assert.equal((await client.getLock(repeatable)).holders[0]?.metadata, "");
  }
});
