/** Triggers a probe by cancelling a call. The probe would time out after 50 minutes, and the process must exit before. */
import { createClient } from "../../src/index.js";
import { real } from "../../src/platform/timers.js";
import { Prober } from "../../src/transport/probe.js";

Object.assign(real, { setTimeout: (fn: () => void, ms: number) => setTimeout(fn, 1000 * ms) });
const probe = Reflect.get(Prober.prototype, "probe");
Prober.prototype.probe = function (endpoint) {
  console.log("probing");
  probe.call(this, endpoint);
};

const client = createClient({ endpoints: process.argv.slice(2) });
await client.getLock("a", { signal: AbortSignal.timeout(300) }).catch(() => undefined);
