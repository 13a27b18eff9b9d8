package dev.holdfast.internal.transport;

import com.google.protobuf.Any;
import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.UnknownFieldSet;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.ErrorsProto;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;

/**
 * Converts gRPC errors to {@link Failure}s, using the server's error detail if present and the status code
 * otherwise.
 */
public final class CallErrors {
  private static final Metadata.Key<byte[]> DETAILS =
      Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  private CallErrors() {}

  public static Failure fromProto(ErrorsProto.Error e) {
    Details details = new Details().message(e.getMessage()).hint(e.getHint())
        .field(e.getField(), e.getLimit()).retryAfter(ProtoConv.toDuration(e.getRetryAfter()))
        .ended(ProtoConv.toEndReason(e.getEnded()));
    boolean unknown = e.getReason() == ErrorsProto.ErrorReason.UNRECOGNIZED; // sent by a newer server
    Reason reason = ProtoConv.toReason(e.getReason());
    return new Failure(reason.exception(details), e.getLeader(), unknown, false,
        reason == Reason.WRONG_CLUSTER ? e.getHome() : null);
  }

  public static Failure of(Status status, Metadata trailers, Endpoint endpoint) {
    ErrorsProto.Error detail = detail(trailers);
    return detail != null ? fromProto(detail) : byCode(status, endpoint);
  }

  /** Returns the Holdfast error detail, or null. The trailer is a google.rpc.Status with the details in field 3. */
  private static ErrorsProto.Error detail(Metadata trailers) {
    byte[] status = trailers.get(DETAILS);
    if (status == null) {
      return null;
    }
    try {
      for (ByteString bytes
          : UnknownFieldSet.parseFrom(status).getField(3).getLengthDelimitedList()) {
        Any any = Any.parseFrom(bytes);
        if (any.is(ErrorsProto.Error.class)) {
          ErrorsProto.Error error = any.unpack(ErrorsProto.Error.class);
          return error.getReasonValue() == 0 ? null : error;
        }
      }
    } catch (InvalidProtocolBufferException e) {
      return null; // not a Holdfast error
    }
    return null;
  }

  /** Creates a timeout error. {@code last} is the most recent failure, or null. */
  public static HoldfastException timeout(String message, Throwable last) {
    return Reason.UNAVAILABLE.exception(new Details()
        .message(last == null ? message : message + ": " + last.getMessage()).cause(last));
  }

  private static Failure byCode(Status status, Endpoint endpoint) {
    // gRPC's own exceptions are not serializable.
    IOException cause = new IOException(status.asException().getMessage(), status.getCause());
    String message = endpoint + ": " + rootMessage(cause);
    // A TLS port answers plaintext in HTTP/1.1, which Netty reports as a malformed first frame.
    if (message.startsWith("http:") && message.contains("frame was not SETTINGS")) {
      message += "; if the port requires TLS, use https://";
    }
    if (endpoint.secure() && message.contains("non-LDH")) {
      message += "; Java cannot verify a certificate for a host name with an underscore, so use an alias without one";
    }
    Details details = new Details().message(message).cause(cause);
    return switch (status.getCode()) {
      case INVALID_ARGUMENT, OUT_OF_RANGE -> plain(Reason.INVALID_ARGUMENT, details);
      case PERMISSION_DENIED -> plain(Reason.PERMISSION_DENIED, details);
      case UNAUTHENTICATED -> plain(Reason.UNAUTHENTICATED, details);
      case RESOURCE_EXHAUSTED -> plain(Reason.RATE_LIMITED, details);
      case CANCELLED, ABORTED -> plain(Reason.UNAVAILABLE, details);
      case UNAVAILABLE, DEADLINE_EXCEEDED ->
          new Failure(Reason.UNAVAILABLE.exception(details), "", false, true, null);
      case UNIMPLEMENTED, NOT_FOUND -> Failure.permanent(Reason.INTERNAL.exception(
          details.hint("check that the endpoint is a Holdfast server of a compatible version")));
      default -> plain(Reason.INTERNAL, details);
    };
  }

  /** Returns the message of the root cause, such as "Connection refused". */
  private static String rootMessage(Throwable e) {
    Throwable root = e;
    while (root.getCause() != null) {
      root = root.getCause();
    }
    return root.getMessage() == null ? root.toString() : root.getMessage();
  }

  private static Failure plain(Reason reason, Details details) {
    return Failure.of(reason.exception(details));
  }
}
