/** Importing this module subjects the SDK to mock timers, which it otherwise ignores. */
import { real } from "../../src/platform/timers.js";

for (const name of ["setTimeout", "clearTimeout", "setInterval", "clearInterval"] as const) {
  Object.defineProperty(real, name, { get: () => globalThis[name] });
}
