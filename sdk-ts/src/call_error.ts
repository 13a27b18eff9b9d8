/** What went wrong with a call, in our words. */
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

/** Codes without our detail that still are the word of whoever answered, also in a stream. */
const SPOKEN: ReadonlySet<Code> = new Set([
  Code.PermissionDenied,
  Code.Unauthenticated,
  Code.ResourceExhausted,
  Code.Unimplemented,
  Code.NotFound,
]);

/** The words at the bottom of an error, where the system says what happened. */
function rootOf(e: unknown): string {
  if (e instanceof AggregateError && e.errors.length > 0) return rootOf(e.errors[0]); // one for each address
  if (!(e instanceof Error)) return String(e);
  return e.cause === undefined ? e.message : rootOf(e.cause);
}

/**
 * Turn the failure of a call to a base URL into an error of ours: by the detail that the server sends; else by
 * what lies beneath, since a call that could not be made has the system's error as its cause; else by
 * the code. A stream that breaks in the middle of a message looks like a message that is malformed.
 */
export function callError(e: unknown, base: string, stream = false): HoldfastError {
  if (e instanceof HoldfastError) return e;
  const message = `${base}: ${rootOf(e)}`;
  if (!(e instanceof ConnectError)) return new HoldfastError("INTERNAL", message, { cause: e });
  for (const detail of e.findDetails(ErrorSchema)) {
    if (detail.reason !== ErrorReason.UNSPECIFIED) return errorIn(detail);
  }
  // The library tells by nothing else that it could not write the request, such as a number that does not fit.
  if (e.rawMessage.startsWith("serialize binary: ")) {
    return new HoldfastError("INVALID_ARGUMENT", `an argument cannot be sent: ${e.rawMessage}`, { cause: e });
  }
  if (e.cause !== undefined || (stream && !SPOKEN.has(e.code))) {
    return onTheWay(message, e.cause ?? e);
  }
  const made = new HoldfastError(BY_CODE[e.code] ?? "INTERNAL", message, { cause: e });
  if (e.code === Code.Unimplemented || e.code === Code.NotFound) {
    made.final = true;
    made.hint = "does the endpoint serve Holdfast, of this version?";
  }
  made.unreached = made.reason === "UNAVAILABLE";
  return made;
}

/** Whether a final error may be the word of whoever stands before one node: the next call goes to another. */
export function turnedAway(e: unknown): e is HoldfastError {
  return HoldfastError.is(e, "INTERNAL", "PERMISSION_DENIED", "UNAUTHENTICATED");
}

/** The server could not be asked, or its answer did not arrive. */
export function onTheWay(message: string, cause: unknown): HoldfastError {
  const made = new HoldfastError("UNAVAILABLE", message, { cause });
  made.unreached = true;
  return made;
}
