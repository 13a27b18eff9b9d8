/**
 * Runs a real Holdfast server for your tests. It requires Node and the `holdfast` executable.
 *
 * ```ts
 * let server: Server;
 * before(async () => (server = await Server.start()));
 * after(() => server.stop());
 * ```
 *
 * Tests can share one server if each uses its own lock names or namespace.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { asyncDispose } from "./platform/dispose.js";
import { real } from "./platform/timers.js";
import { checkOptions, checkValue, INTEGER, STRING } from "./validate.js";

/** Time between SIGTERM and SIGKILL. It exceeds the time that `holdfast dev` allows its nodes to stop. */
const STOP_TIMEOUT_MS = 20_000;

/** Options for `Server.start`. */
export interface ServerOptions {
  /** The path of the executable. Default: `$HOLDFAST_BIN`, or `holdfast` on the `PATH`. */
  readonly binary?: string;
  /** The allowed CORS origin, such as `http://localhost:3000`, or `*` for any. Default: none. */
  readonly allowOrigin?: string;
}

/**
 * A `holdfast dev` cluster on 127.0.0.1 with a temporary data directory.
 *
 * It keeps the process alive until `stop` is called. If the process is killed, the nodes exit too.
 */
export class Server implements AsyncDisposable {
  /** Base URLs of all nodes. */
  readonly urls: string[] = [];
  /** The initial process IDs of the nodes. A killed node restarts after 1 s with a different ID. */
  readonly pids: number[] = [];
  readonly #exited: Promise<unknown>;

  private constructor(private readonly process: ChildProcess) {
    this.#exited = new Promise((resolve) => process.once("close", resolve));
  }

  /** Starts 1, 3 or 5 nodes and waits until they are ready. */
  static async start(nodes = 1, options: ServerOptions = {}): Promise<Server> {
    checkValue("nodes", nodes, INTEGER);
    checkOptions(options, { binary: STRING, allowOrigin: STRING });
    const binary = options.binary ?? (process.env["HOLDFAST_BIN"] || "holdfast");
    const flags = ["--temporary", "--client-port", "0", "--until-stdin-ends", "--nodes", `${nodes}`];
    const origin = options.allowOrigin === undefined ? [] : ["--allow-origin", options.allowOrigin];
    // Detach so that Ctrl-C reaches only the tests. The server exits when its stdin closes.
    const child = spawn(binary, ["dev", ...flags, ...origin], { detached: true });
    const server = new Server(child);
    try {
      await once(child, "spawn").catch((cause: unknown) => {
        throw new Error(`cannot run ${binary}; set HOLDFAST_BIN to the path of the holdfast executable`, { cause });
      });
      await server.#waitUntilReady(nodes);
    } catch (e) {
      await server.stop();
      throw e;
    }
    return server;
  }

  async #waitUntilReady(nodes: number): Promise<void> {
    const { stdout, stderr } = this.process;
    let output = "";
    stderr!.on("data", (text: Buffer) => (output += text.toString()));
    for await (const line of createInterface({ input: stdout! })) {
      output += `${line}\n`;
      const row = /^n\d+\s+(\d+)\s+(http:\/\/\S+)/.exec(line);
      if (row === null) continue;
      this.pids.push(Number(row[1]));
      this.urls.push(row[2]!);
      if (this.urls.length < nodes) continue;
      stdout!.resume(); // keep draining the pipe so that the server never blocks on it
      return;
    }
    await this.#exited;
    throw new Error(`holdfast dev did not start:\n${output}`);
  }

  /** Base URL of the first node, for `createClient`. */
  get url(): string {
    return this.urls[0]!;
  }

  /** Stops the server and deletes its data. Idempotent. */
  async stop(): Promise<void> {
    this.process.kill("SIGTERM");
    const killTimer = real.setTimeout(() => this.process.kill("SIGKILL"), STOP_TIMEOUT_MS);
    await this.#exited;
    real.clearTimeout(killTimer);
  }

  /** Stops the server at the end of an `await using` block. */
  async [asyncDispose](): Promise<void> {
    await this.stop();
  }
}
