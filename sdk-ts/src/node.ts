/** The Node platform: HTTP connections, async context and the system clock. */
import { AsyncLocalStorage } from "node:async_hooks";
import * as dns from "node:dns";
import * as http from "node:http";
import type { ClientHttp2Stream } from "node:http2";
import * as https from "node:https";
import { connect, isIP, type LookupFunction, type Socket } from "node:net";
import * as os from "node:os";
import { type ConnectionOptions, connect as connectSecurely } from "node:tls";

import type { Transport as ConnectTransport } from "@connectrpc/connect";
import { createConnectTransport, Http2SessionManager } from "@connectrpc/connect-node";

import { bootClock, type Clock, leapClock } from "./clock.js";
import { onExit } from "./exit.js";
import type { Ambient, Platform, Via, Wire } from "./platform.js";
import { startTimer } from "./timers.js";

/** TLS settings for server verification and client certificates, as in Node's `tls.connect`. */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "minVersion" | "rejectUnauthorized"
>;

/** HTTP/2 pings detect an unresponsive peer while a stream is open. */
const PING_INTERVAL = 10_000;
const PING_TIMEOUT = 5000;
/** Applies to HTTP/1.1 connections. It is well below the server's idle timeout. */
const IDLE = 30_000;
/** Matches the longest adaptive timeout of a batch. */
const CONNECT_TIMEOUT = 12_000;
const ANSWER_BYTES_MOST = 64 << 20;

interface Connection {
  readonly transport: ConnectTransport;
  connected(): Promise<unknown>;
  /** Reports whether no call is in flight. */
  idle(): boolean;
  close(): void;
}

const ignore = (): void => undefined;

/**
 * Shuffles DNS results so that one unreachable node does not hide the others (HF-11.7). Addresses
 * of the system's preferred family stay first.
 */
export function shuffled(addresses: readonly dns.LookupAddress[]): dns.LookupAddress[] {
  return addresses
    .map((address) => ({ address, rank: Math.random() + (address.family === addresses[0]!.family ? 0 : 1) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ address }) => address);
}

const lookup: LookupFunction = (host, options, found) => {
  dns.lookup(host, options, (e, address, family) => {
    found(e, Array.isArray(address) ? shuffled(address) : address, family);
  });
};

/** Destroys a socket that does not emit `readyEvent` in time. It would otherwise block every call. */
function impatient(socket: Socket, made: "connect" | "secureConnect"): Socket {
  const late = (): unknown => socket.destroy(new Error(`connect timed out after ${CONNECT_TIMEOUT / 1000} s`));
  const timer = startTimer(late, CONNECT_TIMEOUT);
  const stop = (): void => clearTimeout(timer);
  return socket.once(made, stop).once("close", stop);
}

/** Opens the TCP or TLS socket of an HTTP/2 connection. */
function dial(to: URL, tls: TlsOptions): Socket {
  const host = to.hostname.replace(/^\[(.*)\]$/, "$1");
  if (to.protocol === "http:") return impatient(connect({ host, port: Number(to.port || 80), lookup }), "connect");
  const servername = tls.servername ?? (isIP(host) === 0 ? host : "");
  const port = Number(to.port || 443);
  const socket = connectSecurely({ host, port, lookup, ALPNProtocols: ["h2"], ...tls, servername });
  return impatient(socket, "secureConnect");
}

/** Stops a socket from keeping the process alive. Agents and HTTP/2 sessions call `ref` again for each request. */
function background(socket: Socket): Socket {
  socket.ref = () => socket;
  return socket.unref();
}

class PlainAgent extends http.Agent {
  override createConnection(...args: Parameters<http.Agent["createConnection"]>): Socket {
    return background(super.createConnection(...args) as Socket);
  }
}

/** Node 20 ignores `noDelay` for TLS, so Nagle's algorithm would delay each request body by 40 ms. */
class PromptAgent extends https.Agent {
  override createConnection(...asked: Parameters<https.Agent["createConnection"]>): Socket {
    return background(super.createConnection(...asked) as Socket).setNoDelay();
  }
}

/**
 * Keeps an error listener on every HTTP/2 session. Connect removes its own listener when it
 * discards a failed session, and an error emitted after that would crash the process.
 */
class Http2Connections extends Http2SessionManager {
  override async request(
    ...asked: Parameters<Http2SessionManager["request"]>
  ): Promise<ClientHttp2Stream> {
    const stream = await super.request(...asked);
    const { session } = stream;
    if (session?.listeners("error").includes(ignore) === false) session.on("error", ignore);
    return stream;
  }
}

/**
 * The connections to one endpoint. The `control` and `data` channels each have an HTTP/2
 * connection. The `batch` channel uses one HTTP/1.1 connection per batch in flight, which costs
 * less CPU on both sides.
 */
class NodeWire implements Wire {
  readonly #open = new Map<Via, Connection>();
  /** Connections that were replaced by `redial` while they had calls in flight. */
  readonly #old = new Set<Connection>();

  constructor(
    private readonly base: string,
    private readonly tls: TlsOptions,
  ) {}

  #connection(via: Via): Connection {
    let made = this.#open.get(via);
    if (made === undefined) {
      made = via === "batch" ? this.#http1() : this.#http2();
      this.#open.set(via, made);
    }
    return made;
  }

  transport(via: Via): ConnectTransport {
    return this.#connection(via).transport;
  }

  connected(via: Via): Promise<unknown> {
    return this.#connection(via).connected();
  }

  #http2(): Connection {
    // Track sockets so that `close` can destroy them. Connect does not close a socket that is still
    // connecting, which delays process exit by minutes. An AbortSignal would leak the sockets on
    // Node 20.
    const sockets = new Set<Socket>();
    let closed = false;
    const createConnection = (to: URL): Socket => {
      if (closed) throw new Error("closed"); // Connect redials if it is closed during a ping
      const socket = background(dial(to, this.tls));
      sockets.add(socket);
      socket.once("end", () => {
        // Connect waits for a ping response or an error, and does not notice a clean close.
        if (manager.state() === "verifying") socket.destroy(new Error("connection closed by peer"));
      });
      return socket.once("close", () => sockets.delete(socket));
    };
    const manager = new Http2Connections(
      this.base,
      // Let the server close idle connections. Connect's idle timer can fire during the ping that
      // precedes a call, and that call then hangs forever.
      { pingIntervalMs: PING_INTERVAL, pingTimeoutMs: PING_TIMEOUT, idleConnectionTimeoutMs: Infinity },
      { createConnection },
    );
    const transport = createConnectTransport({
      baseUrl: this.base,
      httpVersion: "2",
      sessionManager: manager,
      acceptCompression: [], // messages are small
      readMaxBytes: ANSWER_BYTES_MOST,
    });
    return {
      transport,
      connected: () => manager.connect(),
      idle: () => !["open", "connecting", "verifying"].includes(manager.state()),
      close: () => {
        closed = true;
        manager.abort();
        for (const socket of sockets) socket.destroy();
      },
    };
  }

  #http1(): Connection {
    const options = { keepAlive: true, timeout: IDLE, lookup };
    const agent = this.base.startsWith("https:")
      ? new PromptAgent({ ...options, ...this.tls })
      : new PlainAgent(options);
    const transport = createConnectTransport({
      baseUrl: this.base,
      httpVersion: "1.1",
      nodeOptions: { agent },
      acceptCompression: [],
      readMaxBytes: ANSWER_BYTES_MOST,
    });
    const idle = (): boolean => Object.keys(agent.sockets).length === 0;
    return { transport, connected: () => Promise.resolve(), idle, close: () => agent.destroy() };
  }

  redial(via: Via): void {
    const made = this.#open.get(via);
    this.#open.delete(via);
    if (made !== undefined) this.#old.add(made);
    for (const old of this.#old) {
      if (!old.idle()) continue;
      this.#old.delete(old);
      old.close();
    }
  }

  close(): void {
    for (const made of [...this.#open.values(), ...this.#old]) made.close();
    this.#open.clear();
    this.#old.clear();
  }
}

/** Shared by all clients, because on Node 20 each `AsyncLocalStorage` slows down every promise. */
const ambients = new AsyncLocalStorage<ReadonlyMap<object, unknown> | undefined>();

class NodeAmbient<T> implements Ambient<T> {
  get(): T | undefined {
    return ambients.getStore()?.get(this) as T | undefined;
  }

  run<R>(value: T | undefined, fn: () => R): R {
    if (value === this.get()) return fn();
    const values = new Map(ambients.getStore());
    if (value === undefined) values.delete(this);
    else values.set(this, value);
    return ambients.run(values, fn);
  }
}

/** Returns the best clock for the operating system. On Linux, uptime includes suspended time. */
export function systemClock(platform: NodeJS.Platform = process.platform): Clock {
  return platform === "linux" ? bootClock(() => os.uptime() * 1000) : leapClock();
}

export function nodePlatform(tls: TlsOptions = {}): Platform {
  return {
    clock: systemClock(),
    soon: (fn) => void setImmediate(fn),
    connect: (base) => new NodeWire(base, tls),
    ambient: <T>() => new NodeAmbient<T>(),
    onExit,
  };
}
