/** Maps Connect and network errors to `HoldfastError` (HF-11.10). */
import { Code, ConnectError } from "@connectrpc/connect";

import { errorIn } from "./convert.js";
import { HoldfastError, type Reason } from "./errors.js";
import { ErrorReason, ErrorSchema } from "./gen/holdfast/v1/errors_pb.js";

const BY_CODE: Partial<Record<Code, Reason>> = {
  [Code.InvalidArgument]: "INVALID_ARGUMENT",
  [Code.OutOfRange]: "INVALID_ARGUMENT",
  [Code.PermissionDenied]: "PERMISSION_DENIED",
  [Code.Unauthenticated]: "UNAUTHENTICATED",
  [Code.ResourceExhausted]: "RATE_LIMITED",
  [Code.Unavailable]: "UNAVAILABLE",
  [Code.DeadlineExceeded]: "UNAVAILABLE",
  [Code.Canceled]: "UNAVAILABLE",
  [Code.Aborted]: "UNAVAILABLE",
};

/** Codes that indicate a response from a server or proxy, as opposed to a broken stream. */
const SPOKEN: ReadonlySet<Code> = new Set([
  Code.PermissionDenied,
  Code.Unauthenticated,
  Code.ResourceExhausted,
  Code.Unimplemented,
  Code.NotFound,
]);

/** Returns the message of the innermost cause, which is usually the operating system's error. */
function rootOf(e: unknown): string {
  if (e instanceof AggregateError && e.errors.length > 0) return rootOf(e.errors[0]); // one error per address
  if (!(e instanceof Error)) return String(e);
  return e.cause === undefined ? e.message : rootOf(e.cause);
}

/**
 * Converts the failure of a call into a `HoldfastError`.
 *
 * The server's error detail takes precedence. Without one, an error that has a cause is a network
 * failure, and any other error is mapped by its Connect code. Most codes also count as network
 * failures on a stream, because Connect reports a truncated message as a malformed one.
 */
export function callError(e: unknown, base: string, stream = false): HoldfastError {
  if (e instanceof HoldfastError) return e;
  const message = `${base}: ${rootOf(e)}`;
  if (!(e instanceof ConnectError)) return new HoldfastError("INTERNAL", message, { cause: e });
  for (const detail of e.findDetails(ErrorSchema)) {
    if (detail.reason !== ErrorReason.UNSPECIFIED) return errorIn(detail);
  }
  // Only the message identifies a serialization failure, such as an out-of-range integer.
  if (e.rawMessage.startsWith("serialize binary: ")) {
    return new HoldfastError("INVALID_ARGUMENT", `cannot encode request: ${e.rawMessage}`, { cause: e });
  }
  if (e.cause !== undefined || (stream && !SPOKEN.has(e.code))) {
    return onTheWay(message, e.cause ?? e);
  }
  const made = new HoldfastError(BY_CODE[e.code] ?? "INTERNAL", message, { cause: e });
  if (e.code === Code.Unimplemented || e.code === Code.NotFound) {
    made.final = true;
    made.hint = "check that the endpoint is a Holdfast server of a compatible version";
  }
  made.unreached = made.reason === "UNAVAILABLE";
  return made;
}

/**
 * Reports whether an error may come from a proxy in front of one node, in which case the next call
 * should try another endpoint.
 */
export function turnedAway(e: unknown): e is HoldfastError {
  return HoldfastError.is(e, "INTERNAL", "PERMISSION_DENIED", "UNAUTHENTICATED");
}

/** Returns the error for a request or response that was lost in transit. */
export function onTheWay(message: string, cause: unknown): HoldfastError {
  const made = new HoldfastError("UNAVAILABLE", message, { cause });
  made.unreached = true;
  return made;
}
