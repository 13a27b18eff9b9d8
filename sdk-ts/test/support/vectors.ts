/** Loads the test vectors in conformance/vectors, which all SDKs share. */
import { readFileSync } from "node:fs";
import * as path from "node:path";

import { ROOT } from "./server.js";

export function readVectors(name: string): unknown {
  return JSON.parse(readFileSync(path.join(ROOT, "conformance/vectors", name), "utf8"));
}
