/**
 * The conformance driver for the TypeScript SDK. It reads commands from stdin, executes them
 * through the SDK's public API, and writes reports to stdout. See conformance/PROTOCOL.md.
 */
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";

import { answer, closeAll, Job } from "./calls.js";
import { CommandSchema, ReportSchema } from "./gen/holdfast/conformance/v1/driver_pb.js";

/** The completion of each task's last command. Commands of the same task run sequentially. */
const lines = new Map<string, Promise<void>>();

/** Writes a report, prefixed with its length as a big-endian 32-bit integer. */
function say(report: MessageInitShape<typeof ReportSchema>["report"] & object): void {
  const body = toBinary(ReportSchema, create(ReportSchema, { report }));
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length);
  process.stdout.write(Buffer.concat([length, body]));
}

function take(frame: Uint8Array): void {
  const command = fromBinary(CommandSchema, frame);
  const { id, line } = command;
  const job = new Job(id, line, (event) => say({ case: "event", value: event }));
  const carryOut = async (): Promise<void> => {
    const result = await answer(command, job);
    say({ case: "result", value: { ...result, command: id } });
  };
  if (line === "") void carryOut();
  else lines.set(line, (lines.get(line) ?? Promise.resolve()).then(carryOut));
}

let rest: Buffer = Buffer.alloc(0);
for await (const data of process.stdin) {
  rest = Buffer.concat([rest, data as Buffer]);
  while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE()) {
    const end = 4 + rest.readUInt32BE();
    take(rest.subarray(4, end));
    rest = rest.subarray(end);
  }
}
await closeAll();
process.exit(0); // do not wait for streams that are still open
