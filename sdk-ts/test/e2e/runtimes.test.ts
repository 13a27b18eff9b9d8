/** The Node entry point under Node, Bun and Deno. `make ts-e2e` installs the last two in test/runtimes. */
import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import * as path from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";

import { connectTo, eventually, HANG_MS, PACKAGE, Server } from "../support/server.js";

/** Returns an executable from the package for this platform, which is the first in its scope. */
function installed(scope: string, file: string): string {
  const dir = path.join(PACKAGE, "test/runtimes/node_modules", scope);
  return path.join(dir, readdirSync(dir)[0]!, file);
}

const RUNTIMES = {
  node: [process.execPath],
  bun: [installed("@oven", "bin/bun"), "--no-install"],
  deno: [installed("@deno", "deno"), "run", "--allow-all", "--no-lock"],
};

const dir = mkdtempSync(path.join(tmpdir(), "holdfast-runtimes-"));
const [caFile, tokenFile] = [path.join(dir, "ca.pem"), path.join(dir, "admin.token")];
let plain: Server;
let secure: ChildProcessWithoutNullStreams;
let secureUrl: string;

before(async () => {
  plain = await Server.start();
  secure = spawn(process.env["HOLDFAST_BIN"]!, ["dev", "--secure", "--dir", dir, "--client-port", "0", "--until-stdin-ends"]);
  let output = "";
  secure.stdout.on("data", (text: Buffer) => (output += text.toString()));
  await eventually(() => Boolean((secureUrl = /^n1\s+\d+\s+(https:\S+)\s/m.exec(output)?.[1] ?? "")));
});

after(async () => {
  secure.stdin.end();
  await Promise.all([once(secure, "close"), plain.stop()]);
  rmSync(dir, { recursive: true });
});

for (const [runtime, [command, ...flags]] of Object.entries(RUNTIMES)) {
  const handOver = async (...args: string[]): Promise<string> => {
    const program = path.join(import.meta.dirname, "../programs/hand_over.js");
    const env = { ...process.env, HOLDFAST_AUTH_TOKEN_FILE: tokenFile, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
    const { stdout } = await promisify(execFile)(command!, [...flags, program, ...args], { env, timeout: HANG_MS });
    assert.match(stdout, /^locked\n/);
    return stdout.split("\n")[1]!;
  };

  test(`HF-11.9: ${runtime} locks over http, and releases at exit`, async () => {
    const name = await handOver(plain.url);
    await using client = connectTo(plain);
    assert.deepEqual((await client.getLock(name)).holders, []);
  });

  test(`${runtime} runs a pool, an election, a borrowed grant and a group`, async () => {
    const program = path.join(import.meta.dirname, "../programs/coordinate.js");
    const env = { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
    const { stdout } = await promisify(execFile)(command!, [...flags, program, plain.url], { env, timeout: HANG_MS });
    assert.equal(stdout, "red\nleading\nentered\nowning 0\n");
  });

  test(`HF-11.11: ${runtime} locks over https at an IP address`, async () => {
    await handOver(secureUrl, JSON.stringify({ caFile }));
  });

  test(`HF-11.39: ${runtime} locks over https at an address of a name`, async () => {
    await handOver(secureUrl.replace("127.0.0.1", "locks.test"), JSON.stringify({ caFile, servername: "localhost" }));
  });
}
