/** A network in which a test or a transcript answers each call. The package does not include it. */
import { create, type DescMethod, fromBinary, type MessageInitShape, type MessageShape } from "@bufbuild/protobuf";
import { Code, ConnectError, type Transport as ConnectTransport } from "@connectrpc/connect";
import { createClientMethodSerializers } from "@connectrpc/connect/protocol";

import { onAbort } from "../platform/abort.js";
import type { ConnectionPool, Platform } from "../platform/platform.js";
import type { VirtualTime } from "./virtual_time.js";

/** One attempt to call one node. Replies to a call that has ended are ignored. */
export class ScriptedCall {
  /** Resolves when the call ends, to whether the client has cancelled it. */
  readonly ended: Promise<boolean>;
  readonly #end: (cancelled: boolean) => void;
  readonly #messages: Uint8Array[] = [];
  #status: ConnectError | "ok" | undefined;
  #wake: () => void = () => undefined;

  constructor(
    /** The host and port. */
    readonly node: string,
    readonly method: DescMethod,
    readonly request: Uint8Array,
    readonly headers: Headers,
  ) {
    ({ promise: this.ended, resolve: this.#end } = Promise.withResolvers<boolean>());
  }

  /** Delivers an encoded response, which ends a unary call. */
  respond(message: Uint8Array): void {
    if (this.#status !== undefined) return;
    this.#messages.push(message);
    if (this.method.methodKind === "unary") this.end();
    this.#wake();
  }

  /** Ends the call with a status from the node. */
  end(error?: ConnectError): void {
    this.#finish(error ?? "ok", false);
  }

  /** Ends the call with the error that Node reports for a refused or reset connection. */
  disconnect(kind: "refused" | "reset"): void {
    const [syscall, code] = kind === "refused" ? ["connect", "ECONNREFUSED"] : ["read", "ECONNRESET"];
    this.end(ConnectError.from(Object.assign(new Error(`${syscall} ${code}`), { syscall, code }), Code.Unavailable));
  }

  /** Ends the call from the client's side. */
  cancel(reason: unknown): void {
    this.#messages.length = 0;
    this.#finish(ConnectError.from(reason, Code.Canceled), true);
  }

  #finish(status: ConnectError | "ok", cancelled: boolean): void {
    if (this.#status !== undefined) return;
    this.#status = status;
    this.#end(cancelled);
    this.#wake();
  }

  /** Yields the responses that the client receives, and throws the error that ends the call. */
  async *responses<M extends DescMethod>(method: M): AsyncGenerator<MessageShape<M["output"]>, void, undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) yield fromBinary<M["output"]>(method.output, message);
      else if (this.#status === "ok") return;
      else if (this.#status !== undefined) throw this.#status;
      else await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

/** Returns connections that pass each call to `onCall`. Closing them cancels their calls. */
export function scriptedPool(baseUrl: string, onCall: (call: ScriptedCall) => void): ConnectionPool {
  const { hostname, port, protocol } = new URL(baseUrl);
  const node = `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
  const open = new Set<ScriptedCall>();
  const none = new Headers();
  const start = <M extends DescMethod>(
    method: M,
    signal: AbortSignal | undefined,
    header: HeadersInit | undefined,
    input: MessageInitShape<M["input"]>,
  ): AsyncGenerator<MessageShape<M["output"]>, void, undefined> => {
    if (signal?.aborted) throw ConnectError.from(signal.reason, Code.Canceled);
    const request = createClientMethodSerializers(method as never, true).serialize(create(method.input, input));
    const call = new ScriptedCall(node, method, request, new Headers(header));
    const unsubscribe = onAbort(signal, () => call.cancel(signal?.reason));
    open.add(call);
    void call.ended.then(() => open.delete(call)).then(unsubscribe);
    onCall(call);
    return call.responses(method);
  };
  const transport: ConnectTransport = {
    async unary(method, signal, _, header, input) {
      const { value: message } = await start(method, signal, header, input).next();
      if (message === undefined) throw new ConnectError("the call ended without a response", Code.Unimplemented);
      return { stream: false, service: method.parent, method, message, header: none, trailer: none };
    },
    async stream(method, signal, _, header, inputs) {
      // Every stream of the API has one request.
      const [input] = await Array.fromAsync(inputs);
      const message = start(method, signal, header, input!);
      return { stream: true, service: method.parent, method, message, header: none, trailer: none };
    },
  };
  return {
    transport: () => transport,
    connected: () => Promise.resolve(),
    redial: () => undefined,
    close: () => open.forEach((call) => call.cancel(new Error("the connection was closed"))),
  };
}

/** Returns `base` with virtual time and a scripted network, in which every name is one node. */
export function scriptedPlatform(base: Platform, time: VirtualTime, onCall: (call: ScriptedCall) => void): Platform {
  return {
    ...base,
    clock: time.now,
    defer: time.defer,
    lookup: undefined,
    connect: (baseUrl) => scriptedPool(baseUrl, onCall),
    onExit: () => () => undefined,
  };
}
