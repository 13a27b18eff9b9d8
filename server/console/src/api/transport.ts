import type { DescMessage, DescMethodUnary, DescService, MessageInitShape } from "@bufbuild/protobuf";
import { createClient, type Interceptor } from "@connectrpc/connect";
import { callUnaryMethod } from "@connectrpc/connect-query";
import { createConnectTransport } from "@connectrpc/connect-web";
import { ErrorReason } from "@gen/errors_pb";
import type { Stamp } from "@gen/types_pb";
import { apiRoot } from "@/lib/root";
import { credentials, refresh, signOut } from "./credentials";
import { describeError, reasonOf } from "./errors";

/** Adds the bearer token. A rejected call had no effect (HF-15.5), so it is safe to send it again. */
const authenticate: Interceptor = (next) => (request) => {
  const send = async (mayRefresh: boolean): ReturnType<typeof next> => {
    const { token } = credentials.get();
    if (token) request.header.set("Authorization", `Bearer ${token}`);
    try {
      return await next(request);
    } catch (error) {
      if (!token || reasonOf(error) !== ErrorReason.UNAUTHENTICATED) throw error;
      if (mayRefresh && (await refresh(token)) && credentials.get().token) return send(false);
      if (credentials.get().token === token) signOut(describeError(error).message);
      throw error;
    }
  };
  return send(true);
};

/** Repeats a read against the node's local state if there is no quorum. The shell shows a warning then. */
const fallBackToStaleRead: Interceptor = (next) => async (request) => {
  try {
    return await next(request);
  } catch (error) {
    if (request.stream || !("stale" in request.message) || reasonOf(error) !== ErrorReason.NO_QUORUM) throw error;
    request.message.stale = true;
    const response = await next(request);
    // A node that has restarted applies nothing until there is a leader, so its empty table is no answer.
    if ((response.message as { stamp?: Stamp }).stamp?.index === 0n) throw error;
    return response;
  }
};

const transport = createConnectTransport({
  baseUrl: apiRoot.href,
  // Unlike JSON, it keeps unknown fields, so a tab from before an upgrade does not drop them from the policy.
  useBinaryFormat: true,
  defaultTimeoutMs: 15_000,
  interceptors: [authenticate, fallBackToStaleRead],
});

/** Returns a client for the streaming methods of a service. */
export const clientOf = <S extends DescService>(service: S) => createClient(service, transport);

/** Calls a method on the node that served the console. */
export function call<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  input: MessageInitShape<I>,
  options?: { signal?: AbortSignal; headers?: HeadersInit },
) {
  return callUnaryMethod(transport, method, input, options);
}
