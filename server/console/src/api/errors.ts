import { Code, ConnectError } from "@connectrpc/connect";
import { ErrorReason, ErrorSchema } from "@gen/errors_pb";

const detailOf = (error: unknown) => ConnectError.from(error).findDetails(ErrorSchema)[0];

/** Returns the server's reason, or undefined if the error did not come from a node. */
export const reasonOf = (error: unknown) => detailOf(error)?.reason;

/** Returns the cluster to which the error redirects, if it does. */
export const homeOf = (error: unknown) =>
  reasonOf(error) === ErrorReason.WRONG_CLUSTER ? detailOf(error)?.home : undefined;

/** Reports whether the node refused a valid read, which it does if the feature is turned off. */
export const isFeatureOff = (error: unknown) =>
  reasonOf(error) === ErrorReason.INVALID_ARGUMENT && !detailOf(error)?.field;

export const isRevisionConflict = (error: unknown) => isInvalid(error, "expected_revision");

const PERMANENT = [
  Code.PermissionDenied,
  Code.Unauthenticated,
  Code.InvalidArgument,
  Code.NotFound,
  Code.FailedPrecondition,
];

/** Reports whether repeating the call would give the same error. */
export const isPermanent = (error: unknown) => error instanceof ConnectError && PERMANENT.includes(error.code);

/** Reports whether a change may have been made although its call failed. */
export const isOutcomeUnknown = (error: unknown) =>
  error instanceof ConnectError &&
  !isPermanent(error) &&
  [undefined, ErrorReason.OUTCOME_UNKNOWN, ErrorReason.INTERNAL].includes(reasonOf(error));

/** Reports whether a request failed because of one of its fields. */
export const isInvalid = (error: unknown, field: string) => detailOf(error)?.field === field;

// The server's hints for these reasons are about the CLI and HTTP headers.
const HINTS: Partial<Record<ErrorReason, string>> = {
  [ErrorReason.UNAUTHENTICATED]: "Sign in with a valid token, or ask an administrator for a new one.",
  [ErrorReason.PERMISSION_DENIED]: "The Roles page shows your access.",
  [ErrorReason.NAMESPACE_UNAVAILABLE]: "Try again. If it lasts, check the Namespaces page.",
};

const TITLES: Partial<Record<ErrorReason, string>> = {
  [ErrorReason.PERMISSION_DENIED]: "You do not have access",
  [ErrorReason.NO_QUORUM]: "Unavailable without a quorum",
  [ErrorReason.NOT_LEADER]: "The leader is unreachable",
  [ErrorReason.OUTCOME_UNKNOWN]: "The outcome is unknown",
  [ErrorReason.RATE_LIMITED]: "Too many requests",
  [ErrorReason.SHUTTING_DOWN]: "This node is shutting down",
  [ErrorReason.INVALID_ARGUMENT]: "The request was refused",
  [ErrorReason.INVALID_NAME]: "Invalid lock name",
  [ErrorReason.NOT_HOLDER]: "This grant has already ended",
  [ErrorReason.SESSION_EXPIRED]: "This session has already ended",
  [ErrorReason.SESSION_NOT_FOUND]: "Session not found",
  [ErrorReason.WRONG_CLUSTER]: "This namespace is in another cluster",
  [ErrorReason.NAMESPACE_UNAVAILABLE]: "This namespace is unavailable",
};

export function describeError(error: unknown): { title: string; message: string } {
  const detail = detailOf(error);
  const hint = detail && HINTS[detail.reason];
  return {
    title: (detail && TITLES[detail.reason]) ?? "The request failed",
    message: hint ? `${detail.message}. ${hint}` : ConnectError.from(error).rawMessage, // includes the server's hint
  };
}
