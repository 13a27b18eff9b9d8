/**
 * The driver of the TypeScript SDK: it carries out what the conformance runner says, by the public API of
 * the SDK only. See conformance/PROTOCOL.md.
 */
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";

import { answer, closeAll, Job } from "./calls.js";
import { CommandSchema, ReportSchema } from "./gen/holdfast/conformance/v1/driver_pb.js";

/** The end of the last command of each line of work. */
const lines = new Map<string, Promise<void>>();

/** Write a frame: the length of the message in four bytes, and the message. */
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
process.exit(0); // streams that nobody reads any more must not keep it
