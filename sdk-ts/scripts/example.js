// Compiles the examples and runs one: npm run example quickstart
import { spawnSync } from "node:child_process";
import * as path from "node:path";

const packageDir = path.join(import.meta.dirname, "..");
const [name = "quickstart"] = process.argv.slice(2);
for (const command of [
  [path.join("node_modules", "typescript", "bin", "tsc"), "-p", "tsconfig.examples.json"],
  [path.join("build", "examples", name, "ts", "main.js")],
]) {
  const { status } = spawnSync(process.execPath, command, { cwd: packageDir, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
