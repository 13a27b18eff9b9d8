/**
 * The scripted mode, in which the SDK has a virtual clock and a scripted network. See conformance/TRANSCRIPTS.md.
 *
 * The package does not export these seams. The paths to them hold for this file and for its output in sdk-ts/build/driver.
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { ConnectError } from "@connectrpc/connect";

import { HandleImpl } from "../../../sdk-ts/dist/esm/api/handle.js";
import { createNodeClient } from "../../../sdk-ts/dist/esm/api/node_client.js";
import { createWebClient } from "../../../sdk-ts/dist/esm/api/web_client.js";
import { webPlatform } from "../../../sdk-ts/dist/esm/platform/browser.js";
import { nodePlatform } from "../../../sdk-ts/dist/esm/platform/node.js";
import type { Platform } from "../../../sdk-ts/dist/esm/platform/platform.js";
import { type ScriptedCall, scriptedPlatform } from "../../../sdk-ts/dist/esm/scripted/network.js";
import { VirtualTime } from "../../../sdk-ts/dist/esm/scripted/virtual_time.js";
import { dispatch, drop, reset } from "./calls.js";
import { environment } from "./environment.js";
import { readFrames, writeFrame } from "./frames.js";
import {
  Disconnect,
  type ObservationSchema,
  type Reply,
  type Status,
  type Step,
  StepResultSchema,
  StepSchema,
} from "./gen/holdfast/conformance/v1/script_pb.js";

/** The state of one transcript. Its predecessor can do nothing more, because nothing fires its timers or answers its calls. */
class Transcript {
  readonly time = new VirtualTime();
  /** Those of the current step. */
  readonly observations: MessageInitShape<typeof ObservationSchema>[] = [];
  /** The ID of a call is its position, counted from 1. */
  readonly #calls: ScriptedCall[] = [];

  constructor() {
    const { time } = this;
    const scripted = (base: Platform): Platform => scriptedPlatform(base, time, (call) => this.#observe(call));
    reset();
    time.install();
    Object.assign(environment, {
      createNodeClient: (options) => createNodeClient(options, (tls) => scripted(nodePlatform(tls))),
      createWebClient: (options) => createWebClient(options, () => scripted(webPlatform())),
      sleep: time.sleep,
      wallNow: time.wallNow,
      resolvesNames: false,
    } satisfies typeof environment);
  }

  async perform({ step }: Step): Promise<void> {
    switch (step.case) {
      case "begin":
        break;
      case "command":
        dispatch(step.value, (report) => this.observations.push({ observation: { case: "report", value: { report } } }));
        break;
      case "reply":
        this.#reply(step.value);
        break;
      case "advance":
        await this.time.advance(Number(step.value.maxUs) / 1000, () => this.observations.length > 0);
        break;
      case "collect":
        collect(step.value.handle);
        break;
      case undefined:
        throw new Error("unknown step");
    }
    await this.time.settle();
  }

  #observe(call: ScriptedCall): void {
    const id = BigInt(this.#calls.push(call));
    const { node, request } = call;
    const method = `/${call.method.parent.typeName}/${call.method.name}`;
    const headers: Record<string, string> = {};
    call.headers.forEach((value, name) => (headers[name] = value));
    this.observations.push({ observation: { case: "sent", value: { call: id, node, method, request, headers } } });
    void call.ended.then((cancelled) => {
      if (cancelled) this.observations.push({ observation: { case: "cancelled", value: id } });
    });
  }

  /** Ignores `Reply.headers`, because the SDK reads no response header. */
  #reply({ call: id, reply }: Reply): void {
    const call = this.#calls[Number(id) - 1];
    if (call === undefined) throw new Error(`no call ${id}`);
    switch (reply.case) {
      case "message":
        call.respond(reply.value);
        break;
      case "status":
        call.end(errorOf(reply.value));
        break;
      case "disconnect":
        call.disconnect(reply.value === Disconnect.REFUSED ? "refused" : "reset");
        break;
      case undefined:
        throw new Error("unknown reply");
    }
  }
}

function collect(name: string): void {
  const handle = drop(name);
  if (!(handle instanceof HandleImpl)) throw new Error(`${name} is not a handle of the SDK`);
  handle.clientRef.collected();
}

function errorOf({ code, message, error: detail }: Status): ConnectError | undefined {
  if (code === 0) return undefined;
  // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- Connect numbers its codes as gRPC does
  const error = new ConnectError(message, code);
  if (detail.length > 0) error.details.push({ type: "holdfast.v1.Error", value: detail });
  return error;
}

/** Performs steps until stdin closes. */
export async function runScripted(): Promise<void> {
  const errors: string[] = [];
  const fail = (e: unknown): void => void errors.push(e instanceof Error ? (e.stack ?? e.message) : String(e));
  process.on("unhandledRejection", fail).on("uncaughtException", fail);
  let transcript = new Transcript();
  await readFrames(StepSchema, async (step) => {
    if (step.step.case === "begin") transcript = new Transcript();
    await transcript.perform(step).catch(fail);
    const { observations, time } = transcript;
    const error = errors.splice(0).join("\n");
    writeFrame(StepResultSchema, { observations: observations.splice(0), nowUs: BigInt(time.nowUs), error });
  });
}
