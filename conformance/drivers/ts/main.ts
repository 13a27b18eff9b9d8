/**
 * The conformance driver for the TypeScript SDK. It reads commands from stdin, executes them
 * through the SDK's public API, and writes reports to stdout. See conformance/PROTOCOL.md.
 */
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";

import { execute, closeAll, Job } from "./calls.js";
import { CommandSchema, ReportSchema } from "./gen/holdfast/conformance/v1/driver_pb.js";
import { resolveFrom } from "./resolver.js";

const hostsFile = process.env["CONFORMANCE_HOSTS_FILE"];
if (hostsFile !== undefined) resolveFrom(hostsFile);

/** The completion of each task's last command. Commands of the same task run sequentially. */
const taskQueues = new Map<string, Promise<void>>();

/** Writes a report, prefixed with its length as a big-endian 32-bit integer. */
function writeReport(report: MessageInitShape<typeof ReportSchema>["report"] & object): void {
  const body = toBinary(ReportSchema, create(ReportSchema, { report }));
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length);
  process.stdout.write(Buffer.concat([length, body]));
}

function handleFrame(frame: Uint8Array): void {
  const command = fromBinary(CommandSchema, frame);
  const { id, line } = command;
  const job = new Job(id, line, (event) => writeReport({ case: "event", value: event }));
  const run = async (): Promise<void> => {
    const result = await execute(command, job);
    writeReport({ case: "result", value: { ...result, command: id } });
  };
  if (line === "") void run();
  else taskQueues.set(line, (taskQueues.get(line) ?? Promise.resolve()).then(run));
}

let buffered: Buffer = Buffer.alloc(0);
for await (const data of process.stdin) {
  buffered = Buffer.concat([buffered, data as Buffer]);
  while (buffered.length >= 4 && buffered.length >= 4 + buffered.readUInt32BE()) {
    const end = 4 + buffered.readUInt32BE();
    handleFrame(buffered.subarray(4, end));
    buffered = buffered.subarray(end);
  }
}
await closeAll();
process.exit(0); // do not wait for streams that are still open
