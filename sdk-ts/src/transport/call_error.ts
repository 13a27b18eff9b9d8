/** Maps Connect and network errors to `HoldfastError` (HF-11.10). */
import { Code, ConnectError } from "@connectrpc/connect";

import { HoldfastError, type Reason } from "../errors.js";
import { ErrorReason, ErrorSchema } from "../gen/holdfast/v1/errors_pb.js";
import { errorFromProto } from "../protoconv.js";

const REASON_BY_CODE: Partial<Record<Code, Reason>> = {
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
const RESPONSE_CODES: ReadonlySet<Code> = new Set([
  Code.PermissionDenied,
  Code.Unauthenticated,
  Code.ResourceExhausted,
  Code.Unimplemented,
  Code.NotFound,
]);

/** Returns the message of the innermost cause, which is usually the operating system's error. */
function rootCauseMessage(e: unknown): string {
  if (e instanceof AggregateError && e.errors.length > 0) return rootCauseMessage(e.errors[0]); // one error per address
  if (!(e instanceof Error)) return String(e);
  return e.cause === undefined ? e.message : rootCauseMessage(e.cause);
}

/**
 * Converts the failure of a call into a `HoldfastError`.
 *
 * The server's error detail takes precedence. Without one, an error that has a cause is a network
 * failure, and any other error is mapped by its Connect code. Most codes also count as network
 * failures on a stream, because Connect reports a truncated message as a malformed one.
 */
export function callError(e: unknown, baseUrl: string, stream = false): HoldfastError {
  if (e instanceof HoldfastError) return e;
  const message = `${baseUrl}: ${rootCauseMessage(e)}`;
  if (!(e instanceof ConnectError)) return new HoldfastError("INTERNAL", message, { cause: e });
  for (const detail of e.findDetails(ErrorSchema)) {
    if (detail.reason !== ErrorReason.UNSPECIFIED) return errorFromProto(detail);
  }
  // Only the message identifies a serialization failure, such as an out-of-range integer.
  if (e.rawMessage.startsWith("serialize binary: ")) {
    return new HoldfastError("INVALID_ARGUMENT", `cannot encode request: ${e.rawMessage}`, { cause: e });
  }
  if (e.cause !== undefined || (stream && !RESPONSE_CODES.has(e.code))) {
    // A TLS port answers plaintext in HTTP/1.1, which Node reports as an HTTP/2 protocol error.
    const mayNeedTls = baseUrl.startsWith("http:") && message.endsWith(": Protocol error");
    return networkError(mayNeedTls ? `${message}; if the port requires TLS, use https://` : message, e.cause ?? e);
  }
  const error = new HoldfastError(REASON_BY_CODE[e.code] ?? "INTERNAL", message, { cause: e });
  if (e.code === Code.Unimplemented || e.code === Code.NotFound) {
    error.permanent = true;
    error.hint = "check that the endpoint is a Holdfast server of a compatible version";
  }
  error.networkFailure = error.reason === "UNAVAILABLE";
  return error;
}

/**
 * Reports whether an error may come from a proxy in front of one node, in which case the next call
 * should try another endpoint.
 */
export function mayBeProxyRejection(e: unknown): e is HoldfastError {
  // Holdfast's own policy is the same on every node.
  if (HoldfastError.is(e, "PERMISSION_DENIED")) return e.cause !== undefined;
  return HoldfastError.is(e, "INTERNAL", "UNAUTHENTICATED");
}

/** Returns the error for a request or response that was lost in transit. */
export function networkError(message: string, cause: unknown): HoldfastError {
  const error = new HoldfastError("UNAVAILABLE", message, { cause });
  error.networkFailure = true;
  return error;
}

/** Reports whether a failed attempt may have taken effect (HF-11.7). */
export function mayHaveApplied(e: HoldfastError): boolean {
  if (e.networkFailure) return !failedToConnect(e);
  return e.reason === "OUTCOME_UNKNOWN" || (e.reason === "INTERNAL" && !e.permanent);
}

/** Browsers do not reveal the cause of a network failure, so there this is always false. */
function failedToConnect(e: unknown): boolean {
  if (!(e instanceof Error)) return false;
  const { syscall } = e as { syscall?: string };
  if (syscall === "connect" || syscall === "getaddrinfo") return true;
  return e instanceof AggregateError ? e.errors.every(failedToConnect) : failedToConnect(e.cause);
}

export function cancelledError(signal: AbortSignal | undefined): HoldfastError {
  return new HoldfastError("CANCELLED", "the call was cancelled", { cause: signal?.reason });
}
