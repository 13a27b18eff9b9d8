/** Messages on stdin and stdout, each prefixed with its length as a big-endian 32-bit integer. */
import { create, type DescMessage, fromBinary, type MessageInitShape, type MessageShape, toBinary } from "@bufbuild/protobuf";

export function writeFrame<Schema extends DescMessage>(schema: Schema, message: MessageInitShape<Schema>): void {
  const body = toBinary(schema, create(schema, message));
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length);
  process.stdout.write(Buffer.concat([length, body]));
}

/** Calls `handle` for each message until stdin closes. If it returns a promise, the next message waits for that. */
export async function readFrames<Schema extends DescMessage>(
  schema: Schema,
  handle: (message: MessageShape<Schema>) => Promise<void> | undefined,
): Promise<void> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const data of process.stdin) {
    buffered = Buffer.concat([buffered, data as Buffer]);
    while (buffered.length >= 4 && buffered.length >= 4 + buffered.readUInt32BE()) {
      const end = 4 + buffered.readUInt32BE();
      const handled = handle(fromBinary(schema, buffered.subarray(4, end)));
      if (handled !== undefined) await handled;
      buffered = buffered.subarray(end);
    }
  }
}
