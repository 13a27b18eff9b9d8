/**
 * The conformance driver for the TypeScript SDK. It reads commands from stdin, executes them
 * through the SDK's public API, and writes reports to stdout. See conformance/PROTOCOL.md.
 */
import { closeAll, dispatch } from "./calls.js";
import { readFrames, writeFrame } from "./frames.js";
import { CommandSchema, ReportSchema } from "./gen/holdfast/conformance/v1/driver_pb.js";
import { resolveFrom } from "./resolver.js";
import { runScripted } from "./scripted.js";

if (process.argv.includes("--scripted")) {
  await runScripted();
} else {
  const hostsFile = process.env["CONFORMANCE_HOSTS_FILE"];
  if (hostsFile !== undefined) resolveFrom(hostsFile);
  await readFrames(CommandSchema, (command) => {
    dispatch(command, (report) => writeFrame(ReportSchema, { report }));
    return undefined;
  });
  await closeAll();
}
process.exit(0); // do not wait for streams that are still open
