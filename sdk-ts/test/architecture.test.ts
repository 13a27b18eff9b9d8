/** Enforces the import rules described in DESIGN.md. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import * as path from "node:path";
import { test } from "node:test";

import { PACKAGE } from "./support/server.js";

const SRC = path.join(PACKAGE, "src");
/** From bottom to top. "shared" is every file directly in src that is not an entry point. */
const LAYERS = ["gen", "shared", "platform", "transport", "session", "api", "entry", "scripted"];
const ENTRY_POINTS = ["index.ts", "web.ts", "web_locks.ts", "public.ts", "fence.ts", "otel.ts", "testing.ts"];

const files = readdirSync(SRC, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".ts"));

/** Returns the modules that a file imports or re-exports. Local paths are relative to src. */
function importsOf(file: string, kind: "all" | "runtime"): string[] {
  let source = readFileSync(path.join(SRC, file), "utf8").replace(/\/\*.*?\*\//gs, "");
  // With verbatimModuleSyntax, only these statements are erased. `import { type T }` still loads its module.
  if (kind === "runtime") source = source.replace(/^(import|export) type [{*][^;]*;/gm, "");
  return [...source.matchAll(/\b(?:from |import |import\()["']([^"']+)["']/g)]
    .map((match) => match[1]!)
    .map((name) => (name.startsWith(".") ? path.join(path.dirname(file), name).replace(/\.js$/, ".ts") : name));
}

function localImportsOf(file: string, kind: "all" | "runtime"): string[] {
  return importsOf(file, kind).filter((name) => files.includes(name));
}

function layerOf(file: string): number {
  if (path.dirname(file) === ".") return LAYERS.indexOf(ENTRY_POINTS.includes(file) ? "entry" : "shared");
  const layer = LAYERS.indexOf(file.split(path.sep)[0]!);
  assert.ok(layer >= 0, `${file} is not in a known layer`);
  return layer;
}

/** Returns every file that `roots` import directly or indirectly, and fails if it finds a cycle. */
function reachableFrom(roots: string[], kind: "all" | "runtime"): Set<string> {
  const reached = new Set<string>();
  const visit = (file: string, stack: string[]): void => {
    assert.ok(!stack.includes(file), `import cycle: ${[...stack, file].join(" -> ")}`);
    if (reached.has(file)) return;
    for (const target of localImportsOf(file, kind)) visit(target, [...stack, file]);
    reached.add(file);
  };
  for (const root of roots) visit(root, []);
  return reached;
}

test("no module imports a value or type from a higher layer", () => {
  for (const file of files) {
    for (const target of localImportsOf(file, "all")) {
      assert.ok(layerOf(target) <= layerOf(file), `${file} must not import ${target}`);
    }
  }
});

test("there is no import cycle, even of types", () => {
  assert.equal(reachableFrom(files, "all").size, files.length);
});

test("session state does not import the session's components", () => {
  const siblings = (file: string): string[] =>
    localImportsOf(file, "all").filter((name) => name.startsWith("session/"));
  assert.deepEqual(siblings("session/state.ts"), ["session/hold_index.ts", "session/watchers.ts"]);
  assert.deepEqual(siblings("session/hold_index.ts"), []);
});

test("only the timers module reads the real clock or starts a real timer", () => {
  const REAL_TIME = /(?<!real\.)\bset(Timeout|Interval)\(|\b(Date|performance)\.now\b|new Date\(\)|\bhrtime\b|AbortSignal\.timeout|node:timers/;
  for (const file of files.filter((name) => name !== "platform/timers.ts")) {
    const code = readFileSync(path.join(SRC, file), "utf8").replace(/\/\*.*?\*\//gs, "");
    assert.equal(REAL_TIME.exec(code)?.[0], undefined, `${file} must use platform/timers.ts`);
  }
});

test("outside test/e2e, no test uses real time, processes or threads, or a real server on the virtual clock", () => {
  const dir = path.join(PACKAGE, "test");
  const REAL = /(?<![."])\bset(Timeout|Interval)\b|\b(AbortSignal\.timeout|performance\.now)\(|node:(child_process|worker_threads)/;
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).filter((name) => /^(?!e2e|runtimes).*\.test\.ts$/.test(name));
  assert.ok(names.includes("api/core.test.ts"));
  for (const name of names) {
    const code = readFileSync(path.join(dir, name), "utf8");
    assert.equal(REAL.exec(code)?.[0], undefined, name);
    if (!/Server\.start\(/.test(code)) continue;
    assert.doesNotMatch(code, /support\/(virtual_time|fake_client|client_fixture|session_fixture)/, name);
    assert.doesNotMatch(code, /createClient\(\{ endpoints: server/, `${name} must use connectTo`);
  }
});

test("the web entry point loads no Node module", () => {
  const loaded = reachableFrom(["web.ts", "web_locks.ts"], "runtime");
  assert.ok(loaded.has("transport/transport.ts"));
  for (const file of loaded) {
    for (const name of importsOf(file, "runtime"))
      assert.doesNotMatch(name, /^node:|-node$/, `${file} imports ${name}`);
  }
});
