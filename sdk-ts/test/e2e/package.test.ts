/**
 * Installs the packed package in an empty project. Then uses it from ESM,
 * CommonJS and TypeScript, and runs the examples and the README's snippets.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import * as path from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";

import { HANG_MS, PACKAGE, PATIENT, ROOT, Server } from "../support/server.js";

const run = promisify(execFile);
/** Checking the compiler's own libraries would take longer than checking the package's declarations. */
const TSC = [path.join(PACKAGE, "node_modules/typescript/bin/tsc"), "--skipDefaultLibCheck"];
const EXAMPLES = ["quickstart", "fencing", "election", "pool", "group", "readwrite", "hierarchy", "cached", "web-locks"];
const README = readFileSync(path.join(PACKAGE, "README.md"), "utf8");
const INSTALL = `npm pack "$HOLDFAST/sdk-ts" --ignore-scripts && npm install ./holdfast-client-*.tgz`;
const SNIPPETS = [...README.matchAll(/```[jt]s\n(.*?)```/gs)].map((found) => found[1]!);

let server: Server;
let dir: string;

before(async () => {
  server = await Server.start();
  dir = mkdtempSync(path.join(tmpdir(), "holdfast-package-"));
  writeFileSync(path.join(dir, "package.json"), JSON.stringify({ type: "module" }));
  const env = { ...process.env, HOLDFAST: ROOT, npm_config_audit: "false", npm_config_prefer_offline: "true" };
  await run("sh", ["-ec", INSTALL], { cwd: dir, env });
  // Link the examples' other dependencies instead of downloading them.
  for (const dependency of ["sql.js", "@types"]) {
    symlinkSync(path.join(PACKAGE, "node_modules", dependency), path.join(dir, "node_modules", dependency));
  }
  for (const example of EXAMPLES) {
    cpSync(path.join(ROOT, "examples", example, "ts/main.ts"), path.join(dir, `${example}.ts`));
  }
  for (const [i, snippet] of SNIPPETS.entries()) {
    const code = snippet.replaceAll("http://127.0.0.1:7480", server.url);
    writeFileSync(path.join(dir, `snippet${i}.ts`), code); // type-checked
    writeFileSync(path.join(dir, `snippet${i}.mjs`), code); // run without compiling
  }
  const options = ["--strict", "--exactOptionalPropertyTypes", "--target", "es2022"];
  const modules = ["--module", "nodenext", "--lib", "es2023,esnext.disposable,dom", "--types", "node"];
  const files = readdirSync(dir).filter((file) => file.endsWith(".ts"));
  await run(process.execPath, [...TSC, ...options, ...modules, ...files], { cwd: dir }).catch(failWithCompilerOutput);
});

after(async () => {
  await server.stop();
  rmSync(dir, { recursive: true, force: true });
});

function failWithCompilerOutput(e: unknown): never {
  assert.fail((e as { stdout: string }).stdout);
}

async function node(...args: string[]): Promise<string> {
  const env = { ...process.env, HOLDFAST_ENDPOINTS: server.url };
  const { stdout } = await run(process.execPath, args, { cwd: dir, env, timeout: HANG_MS });
  return stdout;
}

const SMOKE_TEST = `
  const server = await Server.start();
  const client = createClient({ endpoints: server.url, ...${JSON.stringify(PATIENT)} });
  const handle = await client.lock("package").acquire();
  await handle.release();
  await client.close();
  await server.stop();
  console.log(typeof handle.token, typeof Guard, HoldfastError.is(handle.signal.reason, "RELEASED"));
`;

test("the package works as ESM", async () => {
  const code = `
    import { createClient, HoldfastError } from "@holdfast/client";
    import { Guard } from "@holdfast/client/fence";
    import { Server } from "@holdfast/client/testing";
    import "@holdfast/client/web";
    ${SMOKE_TEST}`;
  assert.equal(await node("--input-type=module", "--eval", code), "bigint function true\n");
});

test("the package works as CommonJS", async () => {
  const code = `
    const { createClient, HoldfastError } = require("@holdfast/client");
    const { Guard } = require("@holdfast/client/fence");
    const { Server } = require("@holdfast/client/testing");
    require("@holdfast/client/web");
    (async () => {${SMOKE_TEST}})();`;
  assert.equal(await node("--input-type=commonjs", "--eval", code), "bigint function true\n");
});

test("the type declarations resolve from CommonJS", async () => {
  const file = path.join(dir, "program.cts");
  writeFileSync(
    file,
    `import client = require("@holdfast/client");
     const made: client.Client = client.createClient({ endpoints: "x:1" });
     const token: Promise<bigint> = made.lock("a").acquire().then((h) => h.token);
     void token;`,
  );
  const options = ["--strict", "--noEmit", "--module", "nodenext", "--types", "node"];
  await run(process.execPath, [...TSC, ...options, "--lib", "es2023,esnext.disposable,dom", file], {
    cwd: dir,
  }).catch(failWithCompilerOutput);
});

test("every subpath resolves with the default of TypeScript 5 for --module commonjs, which ignores exports", async (t) => {
  const peer = path.join(dir, "node_modules/@opentelemetry");
  symlinkSync(path.join(PACKAGE, "node_modules/@opentelemetry"), peer);
  t.after(() => rmSync(peer));
  const { exports } = JSON.parse(readFileSync(path.join(PACKAGE, "package.json"), "utf8")) as { exports: object };
  const lines = Object.keys(exports)
    .filter((subpath) => !subpath.endsWith(".json"))
    .map((subpath, i) => `export * as m${i} from "@holdfast/client${subpath.slice(1)}";`);
  writeFileSync(path.join(dir, "subpaths.cts"), lines.join("\n"));
  const options = ["--module", "commonjs", "--moduleResolution", "node10", "--ignoreDeprecations", "6.0"];
  await run(process.execPath, [...TSC, ...options, "--strict", "--types", "node", "subpaths.cts"], { cwd: dir }).catch(
    failWithCompilerOutput,
  );
  await node("subpaths.cjs");
});

test("the web entry point type-checks without Node types or the disposable lib", async () => {
  const file = path.join(dir, "program.mts");
  writeFileSync(file, `export { createClient } from "@holdfast/client/web";`);
  const compilerOptions = { strict: true, noEmit: true, module: "nodenext", lib: ["es2022", "dom"], types: [] };
  writeFileSync(path.join(dir, "web.json"), JSON.stringify({ compilerOptions, files: [file] }));
  await run(process.execPath, [...TSC, "-p", "web.json"], { cwd: dir }).catch(failWithCompilerOutput);
});

test("the package includes the license", () => {
  const packed = readFileSync(path.join(dir, "node_modules/@holdfast/client/LICENSE"));
  assert.deepEqual(packed, readFileSync(path.join(ROOT, "LICENSE")));
});

test("the package leaves out the scripted clock and network", () => {
  assert.ok(existsSync(path.join(PACKAGE, "dist/esm/scripted")));
  assert.ok(!existsSync(path.join(dir, "node_modules/@holdfast/client/dist/esm/scripted")));
});

test("generated and internal modules cannot be imported", async () => {
  for (const internal of ["gen/holdfast/v1/lock_pb.js", "api/core.js", "dist/esm/api/core.js"]) {
    const code = `import("@holdfast/client/${internal}").catch((e) => console.log(e.code))`;
    assert.equal(await node("--eval", code), "ERR_PACKAGE_PATH_NOT_EXPORTED\n");
  }
});

describe("examples", () => {
  for (const example of EXAMPLES) {
    test(example, async () => {
      const expected = readFileSync(path.join(ROOT, "examples", example, "expected.txt"), "utf8");
      assert.equal(await node(`${example}.js`), expected);
    });
  }
});

describe("README snippets", () => {
  test("at least six snippets are found", () => assert.ok(SNIPPETS.length >= 6));
  for (const i of SNIPPETS.keys()) {
    test(`snippet ${i + 1} runs`, async () => {
      const output = await node(`snippet${i}.mjs`);
      if (i === 0) assert.match(output, /^held with token \d+\n$/);
    });
  }
});
