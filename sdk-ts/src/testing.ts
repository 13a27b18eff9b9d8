/**
 * A real server for the tests of your code, ready in a fraction of a second. In Node only.
 *
 * ```ts
 * let server: Server;
 * before(async () => (server = await Server.start()));
 * after(() => server.stop());
 * ```
 *
 * It needs the `holdfast` executable. Give every test names or a namespace of its own, and one server
 * serves them all.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { asyncDispose } from "./dispose.js";
import { checkOptions, checkValue, INTEGER, STRING } from "./validate.js";

/** How long a server may take to stop before it is killed: longer than it waits for its nodes. */
const STOP_MOST = 20_000;

/** How a server is started. */
export interface ServerOptions {
  /** The executable. Default: that named by `HOLDFAST_BIN`, or `holdfast` on the `PATH`. */
  readonly binary?: string;
  /** Origin of web pages that may call it, like `http://localhost:3000`; `*` for all. Default: none. */
  readonly allowOrigin?: string;
}

/**
 * `holdfast dev`: one node or several on 127.0.0.1, with data that goes away at the end.
 *
 * It keeps the program alive until `stop`. If the program is killed, the nodes end too.
 */
export class Server implements AsyncDisposable {
  /** Base URLs of all nodes. */
  readonly urls: string[] = [];
  /** Process ids of the nodes. One that is killed is started again after a second, as another. */
  readonly pids: number[] = [];
  readonly #ended: Promise<unknown>;

  private constructor(private readonly process: ChildProcess) {
    this.#ended = new Promise((resolve) => process.once("close", resolve));
  }

  /** Start 1, 3 or 5 nodes, and wait until they serve. */
  static async start(nodes = 1, options: ServerOptions = {}): Promise<Server> {
    checkValue("nodes", nodes, INTEGER);
    checkOptions(options, { binary: STRING, allowOrigin: STRING });
    const binary = options.binary ?? (process.env["HOLDFAST_BIN"] || "holdfast");
    const own = ["--temporary", "--client-port", "0", "--until-stdin-ends", "--nodes", `${nodes}`];
    const origin = options.allowOrigin === undefined ? [] : ["--allow-origin", options.allowOrigin];
    // In a session of its own: Ctrl-C is for the tests, with which it ends.
    const child = spawn(binary, ["dev", ...own, ...origin], { detached: true });
    const server = new Server(child);
    try {
      await once(child, "spawn").catch((cause: unknown) => {
        throw new Error(`${binary}: cannot be run; set HOLDFAST_BIN to where holdfast is`, { cause });
      });
      await server.#ready(nodes);
    } catch (e) {
      await server.stop();
      throw e;
    }
    return server;
  }

  async #ready(nodes: number): Promise<void> {
    const { stdout, stderr } = this.process;
    let said = "";
    stderr!.on("data", (text: Buffer) => (said += text.toString()));
    for await (const line of createInterface({ input: stdout! })) {
      said += `${line}\n`;
      const row = /^n\d+\s+(\d+)\s+(http:\/\/\S+)/.exec(line);
      if (row === null) continue;
      this.pids.push(Number(row[1]));
      this.urls.push(row[2]!);
      if (this.urls.length < nodes) continue;
      stdout!.resume(); // what else it says is read, or it would wait
      return;
    }
    await this.#ended;
    throw new Error(`holdfast dev did not start:\n${said}`);
  }

  /** Base URL of the first node, for `createClient`. */
  get url(): string {
    return this.urls[0]!;
  }

  /** Stop it, and remove its data. May be called again. */
  async stop(): Promise<void> {
    this.process.kill("SIGTERM");
    const patience = setTimeout(() => this.process.kill("SIGKILL"), STOP_MOST);
    await this.#ended;
    clearTimeout(patience);
  }

  /** `stop`, at the end of an `await using` block. */
  async [asyncDispose](): Promise<void> {
    await this.stop();
  }
}
