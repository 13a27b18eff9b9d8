/**
 * Runs a real Holdfast server for your tests. It requires Node and the `holdfast` executable.
 *
 * ```ts
 * let server: Server;
 * before(async () => (server = await Server.start()));
 * after(() => server.stop());
 * ```
 *
 * Tests can share one server if each uses its own lock names or namespace, and none advances its time.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { createInterface } from "node:readline";
import { text as readText } from "node:stream/consumers";

import { checkDuration } from "./api/options.js";
import { asyncDispose } from "./platform/dispose.js";
import { real } from "./platform/timers.js";
import { BOOLEAN, checkOptions, checkValue, INTEGER, STRING } from "./validate.js";

/** Time between SIGTERM and SIGKILL. It exceeds the time that `holdfast dev` allows its nodes to stop. */
const STOP_TIMEOUT_MS = 20_000;
const CONTROL_TIMEOUT_MS = 60_000;
const NO_CONTROLS = "the test controls require a single node, and a holdfast executable as new as this SDK";

/** Options for `Server.start`. */
export interface ServerOptions {
  /** The path of the executable. Default: `$HOLDFAST_BIN`, or `holdfast` on the `PATH`. */
  readonly binary?: string;
  /** The allowed CORS origin, such as `http://localhost:3000`, or `*` for any. Default: none. */
  readonly allowOrigin?: string;
}

/** Options for `Server.hold`. */
export interface HoldOptions {
  /** Holds the lock in shared mode instead of exclusively. Default: false. */
  readonly shared?: boolean;
  /** Default: the default namespace. */
  readonly namespace?: string;
}

/** A lock that `Server.hold` has acquired. The end of an `await using` block releases it. */
export interface Hold extends AsyncDisposable {
  /** Releases the lock. Idempotent. */
  release(): Promise<void>;
}

/** A route to the server that a test can cut. */
export interface Link {
  /** Base URL for the clients that use this link. */
  readonly url: string;
  /**
   * Delays all traffic of the link's clients until `restore` is called. Their handles are at risk after half the TTL
   * in real time, and lost after the whole TTL in real or advanced time.
   */
  cut(): Promise<void>;
  /** Reconnects the link's clients. */
  restore(): Promise<void>;
}

/**
 * A `holdfast dev` cluster on 127.0.0.1 with a temporary data directory.
 *
 * It keeps the process alive until `stop` is called. If the process is killed, the nodes exit too.
 * The controls `advance`, `hold` and `link` require a single node.
 */
export class Server implements AsyncDisposable {
  /** Base URLs of all nodes. */
  readonly urls: string[] = [];
  /** The initial process IDs of the nodes. A killed node restarts after 1 s with a different ID. */
  readonly pids: number[] = [];
  readonly #exited: Promise<unknown>;
  /** Authorizes the controls. */
  readonly #secret: string;

  private constructor(
    private readonly process: ChildProcess,
    secret: string,
  ) {
    this.#secret = secret;
    this.#exited = new Promise((resolve) => process.once("close", resolve));
  }

  /** Starts 1, 3 or 5 nodes and waits until they are ready. */
  static async start(nodes = 1, options: ServerOptions = {}): Promise<Server> {
    checkValue("nodes", nodes, INTEGER);
    checkOptions(options, { binary: STRING, allowOrigin: STRING });
    const binary = options.binary ?? (process.env["HOLDFAST_BIN"] || "holdfast");
    const flags = ["--temporary", "--client-port", "0", "--until-stdin-ends", "--nodes", `${nodes}`];
    const origin = options.allowOrigin === undefined ? [] : ["--allow-origin", options.allowOrigin];
    const secret = nodes === 1 ? randomUUID() : "";
    const env = { ...process.env, HOLDFAST_DEV_CONTROLS: secret };
    // Detach so that Ctrl-C reaches only the tests. The server exits when its stdin closes.
    const child = spawn(binary, ["dev", ...flags, ...origin], { detached: true, env });
    const server = new Server(child, secret);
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

  /**
   * Moves the server's time forward. When the promise resolves, the leases, minimum and maximum holds, wait limits and
   * lock delays in that period have ended, in order. Clients learn of that moments later.
   *
   * Connected clients keep their sessions. A session whose client is cut off or has exited, and a detached grant,
   * expire after their TTL. The clocks of clients do not move, so a handle's remaining time can be too long afterwards.
   */
  async advance(ms: number): Promise<void> {
    checkDuration("ms", ms);
    await this.#control("advance", { ms: `${Math.round(ms)}` });
  }

  /** Acquires a lock as another client. Fails if the lock is not free. */
  async hold(name: string, options: HoldOptions = {}): Promise<Hold> {
    checkValue("name", name, STRING);
    const { shared = false, namespace = "" } = checkOptions(options, { shared: BOOLEAN, namespace: STRING });
    const session = await this.#control("hold", { name, namespace, shared: `${shared}` });
    const release = async (): Promise<void> => {
      await this.#control("release", { session });
    };
    return { release, [asyncDispose]: release };
  }

  /** Returns a new route to the server, which the test can cut. */
  link(): Link {
    if (this.#secret === "") throw new Error(NO_CONTROLS);
    const link = randomUUID();
    const control = (name: string) => async (): Promise<void> => {
      await this.#control(name, { link });
    };
    return { url: `${this.url}/links/${link}`, cut: control("cut"), restore: control("restore") };
  }

  async #control(name: string, query: Record<string, string>): Promise<string> {
    const url = `${this.url}/dev/${name}?${new URLSearchParams(query).toString()}`;
    const headers = { authorization: `Bearer ${this.#secret}` };
    const call = request(url, { method: "POST", headers, agent: false, timeout: CONTROL_TIMEOUT_MS });
    call.on("timeout", () => call.destroy(new Error(`the test control ${name} timed out`)));
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      call.on("response", resolve).on("error", reject).end();
    });
    const body = (await readText(response)).trim();
    if (response.statusCode !== 200) throw new Error(response.statusCode === 404 ? NO_CONTROLS : body);
    return body;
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
