/**
 * Unary Connect calls over `node:http`, for `Execute`.
 *
 * Connect's own transport treats each call as a pair of streams. It writes the headers, the body and its end
 * separately, and creates three abort signals and an exception, which together cost more than the rest of an acquire.
 * This one writes a request in one piece. Connect still encodes the messages and interprets unsuccessful responses.
 */
import * as http from "node:http";
import * as https from "node:https";
import { urlToHttpOptions } from "node:url";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, type Transport as ConnectTransport } from "@connectrpc/connect";
import { createClientMethodSerializers } from "@connectrpc/connect/protocol";
import { errorFromJsonBytes, validateResponse } from "@connectrpc/connect/protocol-connect";

import { onAbort } from "./abort.js";

const CONTENT_TYPE = "application/proto";

/** Returns a transport without streams, timeouts and response headers. Request headers must be a plain object. */
export function unaryTransport(baseUrl: string, agent: http.Agent, maxResponseBytes: number): ConnectTransport {
  const url = new URL(baseUrl);
  const { hostname, port } = urlToHttpOptions(url);
  const prefix = url.pathname.replace(/\/$/, "");
  const client = url.protocol === "https:" ? https : http;
  const none = new Headers();
  return {
    async unary(method, signal, _, header, input) {
      if (signal?.aborted) throw ConnectError.from(signal.reason, Code.Canceled);
      const { serialize, parse } = createClientMethodSerializers(method, true);
      const body = serialize(create(method.input, input));
      const path = `${prefix}/${method.parent.typeName}/${method.name}`;
      const headers = {
        "content-type": CONTENT_TYPE,
        "content-length": body.length,
        "connect-protocol-version": "1",
        "user-agent": "holdfast-node",
        ...(header as Record<string, string> | undefined),
      };
      const request = client.request({ agent, hostname, port, method: "POST", path, headers });
      const [response, bytes] = await exchange(request, body, signal, maxResponseBytes);
      checkResponse(response, bytes);
      return { stream: false, service: method.parent, method, message: parse(bytes), header: none, trailer: none };
    },
    stream: () => Promise.reject(new ConnectError("this transport has no streams", Code.Unimplemented)),
  };
}

/** Sends a request and reads the whole response. Any failure closes the connection. */
function exchange(
  request: http.ClientRequest,
  body: Uint8Array,
  signal: AbortSignal | undefined,
  maxBytes: number,
): Promise<[http.IncomingMessage, Buffer]> {
  return new Promise((resolve, reject) => {
    const fail = (e: unknown, code = Code.Unavailable): void => {
      unsubscribe();
      reject(ConnectError.from(e, code));
      request.destroy();
    };
    const unsubscribe = onAbort(signal, () => fail(signal?.reason, Code.Canceled));
    request.on("error", fail).on("response", (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on("error", fail).on("data", (chunk: Buffer) => {
        size += chunk.length;
        if (size <= maxBytes) chunks.push(chunk);
        else fail(new ConnectError(`the response is larger than ${maxBytes} bytes`, Code.ResourceExhausted));
      });
      response.on("end", () => {
        unsubscribe();
        resolve([response, Buffer.concat(chunks)]);
      });
    });
    request.end(body);
  });
}

/** Throws the error that a response stands for, unless it carries a message. */
function checkResponse({ statusCode = 0, headers }: http.IncomingMessage, body: Uint8Array): void {
  const type = headers["content-type"];
  if (statusCode === 200 && type === CONTENT_TYPE) return;
  const result = validateResponse("unary", true, statusCode, new Headers(type === undefined ? {} : { "content-type": type }));
  if (result.isUnaryError) throw errorFromJsonBytes(body, undefined, result.unaryError);
}
