/** The Node platform: HTTP connections, async context and the system clock. */
import { AsyncLocalStorage } from "node:async_hooks";
import dns from "node:dns";
import * as http from "node:http";
import type { ClientHttp2Stream } from "node:http2";
import * as https from "node:https";
import { connect, isIP, type LookupFunction, type Socket } from "node:net";
import * as os from "node:os";
import { connect as connectTls, type ConnectionOptions } from "node:tls";

import type { Transport as ConnectTransport } from "@connectrpc/connect";
import { createConnectTransport, Http2SessionManager } from "@connectrpc/connect-node";

import { bootClock, type Clock, suspendDetectingClock } from "./clock.js";
import { defer, onExit } from "./exit.js";
import { processMetadata } from "./metadata.js";
import { unaryTransport } from "./node_unary.js";
import type { AsyncContext, Channel, ConnectionPool, Platform } from "./platform.js";
import { real, startTimer } from "./timers.js";

/** TLS settings for server verification and client certificates, as in Node's `tls.connect`. */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "minVersion" | "rejectUnauthorized"
> & {
  /** A PEM file that replaces `ca`. When any file changes, the client reconnects and keeps its locks (HF-11.15). */
  caFile?: string | undefined;
  /** A PEM file that replaces `cert`. */
  certFile?: string | undefined;
  /** A PEM file that replaces `key`. Default: `certFile`. */
  keyFile?: string | undefined;
};

/** HTTP/2 pings detect an unresponsive peer while a stream is open. */
const PING_INTERVAL_MS = 10_000;
const PING_TIMEOUT_MS = 5000;
/** Applies to HTTP/1.1 connections. It is well below the server's idle timeout. */
const IDLE_TIMEOUT_MS = 30_000;
/** Matches the longest adaptive timeout of a batch. */
const CONNECT_TIMEOUT_MS = 12_000;
const MAX_RESPONSE_BYTES = 64 << 20;

interface Connection {
  readonly transport: ConnectTransport;
  connected(): Promise<unknown>;
  /** Reports whether no call is in flight. */
  idle(): boolean;
  close(): void;
}

const ignore = (): void => undefined;

/**
 * Shuffles DNS results so that clients spread over the nodes (HF-11.39). Addresses of the system's preferred
 * family stay first.
 */
export function shuffleAddresses(addresses: readonly dns.LookupAddress[]): dns.LookupAddress[] {
  return addresses
    .map((address) => ({ address, rank: Math.random() + (address.family === addresses[0]!.family ? 0 : 1) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ address }) => address);
}

/** The socket options that select one address of a name. */
interface Route {
  readonly lookup: LookupFunction;
}

function lookUpAs(resolve: () => Promise<string>): LookupFunction {
  return (_, { all }, callback) => {
    resolve().then(
      // Outside the promise, as for a real lookup: Node attaches its error handling in the current tick.
      (address) => defer(() => callback(null, all ? [{ address, family: isIP(address) }] : address, isIP(address))),
      (e: unknown) => defer(() => callback(e as NodeJS.ErrnoException, "")),
    );
  };
}

/** Destroys a socket that does not emit `readyEvent` in time. It would otherwise block every call. */
function withConnectTimeout(socket: Socket, readyEvent: "connect" | "secureConnect"): Socket {
  const onTimeout = (): unknown => socket.destroy(new Error(`connect timed out after ${CONNECT_TIMEOUT_MS / 1000} s`));
  const timer = startTimer(onTimeout, CONNECT_TIMEOUT_MS);
  // Mark timeouts and TLS failures like refused connections, after which no request can have been sent.
  const onError = (e: NodeJS.ErrnoException): unknown => (e.syscall = "connect");
  const stop = (): void => {
    real.clearTimeout(timer);
    socket.off("error", onError);
  };
  return socket.prependOnceListener("error", onError).once(readyEvent, stop).once("close", stop);
}

/** Opens the TCP or TLS socket of an HTTP/2 connection. */
function dial(url: URL, tls: TlsOptions, route: Route | undefined): Socket {
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  if (url.protocol === "http:")
    return withConnectTimeout(connect({ host, port: Number(url.port || 80), ...route }), "connect");
  // An IP address must not be sent as the server name, and Deno rejects an empty one.
  const sni = isIP(host) === 0 ? { servername: tls.servername ?? host } : {};
  const port = Number(url.port || 443);
  const socket = connectTls({ host, port, ...route, ALPNProtocols: ["h2"], ...tls, ...sni });
  return withConnectTimeout(socket, "secureConnect");
}

/** Stops a socket from keeping the process alive. Agents and HTTP/2 sessions call `ref` again for each request. */
function unrefPermanently(socket: Socket): Socket {
  socket.ref = () => socket;
  return socket.unref();
}

class PlainAgent extends http.Agent {
  override createConnection(...args: Parameters<http.Agent["createConnection"]>): Socket {
    return unrefPermanently(super.createConnection(...args) as Socket);
  }
}

/** Sets TCP_NODELAY whatever the runtime's default. Nagle's algorithm would delay each request body by 40 ms. */
class NoDelayTlsAgent extends https.Agent {
  override createConnection(...args: Parameters<https.Agent["createConnection"]>): Socket {
    return unrefPermanently(super.createConnection(...args) as Socket).setNoDelay();
  }
}

/**
 * Keeps an error listener on every HTTP/2 session. Connect removes its own listener when it
 * discards a failed session, and an error emitted after that would crash the process.
 */
class SafeHttp2SessionManager extends Http2SessionManager {
  override async request(...args: Parameters<Http2SessionManager["request"]>): Promise<ClientHttp2Stream> {
    const stream = await super.request(...args);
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
class NodeConnectionPool implements ConnectionPool {
  readonly #open = new Map<Channel, Connection>();
  /** Connections that were replaced by `redial` while they had calls in flight. */
  readonly #draining = new Set<Connection>();

  constructor(
    private readonly baseUrl: string,
    private readonly tls: () => TlsOptions,
    private readonly route: Route | undefined,
  ) {}

  #connection(channel: Channel): Connection {
    let connection = this.#open.get(channel);
    if (connection === undefined) {
      connection = channel === "batch" ? this.#http1() : this.#http2();
      this.#open.set(channel, connection);
    }
    return connection;
  }

  transport(channel: Channel): ConnectTransport {
    return this.#connection(channel).transport;
  }

  connected(channel: Channel): Promise<unknown> {
    return this.#connection(channel).connected();
  }

  #http2(): Connection {
    // Track sockets so that `close` can destroy them. Connect does not close a socket that is still
    // connecting, which delays process exit by minutes.
    const sockets = new Set<Socket>();
    let closed = false;
    const createConnection = (url: URL): Socket => {
      if (closed) throw new Error("closed"); // Connect redials if it is closed during a ping
      const socket = unrefPermanently(dial(url, this.tls(), this.route));
      sockets.add(socket);
      socket.once("end", () => {
        // Connect waits for a ping response or an error, and does not notice a clean close.
        if (manager.state() === "verifying") socket.destroy(new Error("connection closed by peer"));
      });
      return socket.once("close", () => sockets.delete(socket));
    };
    const manager = new SafeHttp2SessionManager(
      this.baseUrl,
      // Let the server close idle connections. Connect's idle timer can fire during the ping that
      // precedes a call, and that call then hangs forever.
      { pingIntervalMs: PING_INTERVAL_MS, pingTimeoutMs: PING_TIMEOUT_MS, idleConnectionTimeoutMs: Infinity },
      { createConnection },
    );
    const transport = createConnectTransport({
      baseUrl: this.baseUrl,
      httpVersion: "2",
      sessionManager: manager,
      acceptCompression: [], // messages are small
      readMaxBytes: MAX_RESPONSE_BYTES,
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
    const options = { keepAlive: true, timeout: IDLE_TIMEOUT_MS, ...this.route };
    const agent = this.baseUrl.startsWith("https:")
      ? new NoDelayTlsAgent({ ...options, ...this.tls() })
      : new PlainAgent(options);
    const transport = unaryTransport(this.baseUrl, agent, MAX_RESPONSE_BYTES);
    const idle = (): boolean => Object.keys(agent.sockets).length === 0;
    return { transport, connected: () => Promise.resolve(), idle, close: () => agent.destroy() };
  }

  redial(channel: Channel): void {
    const connection = this.#open.get(channel);
    this.#open.delete(channel);
    if (connection !== undefined) this.#draining.add(connection);
    for (const old of this.#draining) {
      if (!old.idle()) continue;
      this.#draining.delete(old);
      old.close();
    }
  }

  close(): void {
    for (const connection of [...this.#open.values(), ...this.#draining]) connection.close();
    this.#open.clear();
    this.#draining.clear();
  }
}

class NodeAsyncContext<T> implements AsyncContext<T> {
  readonly #storage = new AsyncLocalStorage<T | undefined>();

  get(): T | undefined {
    return this.#storage.getStore();
  }

  run<R>(value: T | undefined, fn: () => R): R {
    return value === this.get() ? fn() : this.#storage.run(value, fn);
  }
}

/** Returns the best clock for the operating system. On Linux, uptime includes suspended time. */
export function systemClock(platform = process.platform): Clock {
  return platform === "linux" ? bootClock(() => os.uptime() * 1000) : suspendDetectingClock();
}

export function nodePlatform(tls: () => TlsOptions = () => ({})): Platform {
  return {
    clock: systemClock(),
    metadata: processMetadata(),
    defer: (fn) => defer(fn),
    lookup: async (name) => shuffleAddresses(await dns.promises.lookup(name, { all: true })).map(({ address }) => address),
    connect: (baseUrl, address) => new NodeConnectionPool(baseUrl, tls, address && { lookup: lookUpAs(address) }),
    createContext: <T>() => new NodeAsyncContext<T>(),
    onExit,
  };
}
