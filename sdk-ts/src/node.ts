/** The client in Node. */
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

/** How servers with TLS are trusted, and how the client shows who it is. */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "minVersion" | "rejectUnauthorized"
>;

/** Beside streams, so that a peer that went silent is noticed. */
const PING_INTERVAL = 10_000;
const PING_TIMEOUT = 5000;
/** Long before the server would close a connection that idles. */
const IDLE = 30_000;
/** As long as the most patient attempt. */
const CONNECT_TIMEOUT = 12_000;
const ANSWER_BYTES_MOST = 64 << 20;

interface Connection {
  readonly transport: ConnectTransport;
  connected(): Promise<unknown>;
  /** Whether no call is under way. */
  idle(): boolean;
  close(): void;
}

const ignore = (): void => undefined;

/** In an order of chance, so that a node that is cut off does not hide the others (HF-11.7). The family that
 * the system prefers stays in front. */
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

/** Gives a socket up that is not `made` in time: all calls would wait for it, and nothing else would close it. */
function impatient(socket: Socket, made: "connect" | "secureConnect"): Socket {
  const late = (): unknown => socket.destroy(new Error(`no connection within ${CONNECT_TIMEOUT / 1000} s`));
  const timer = startTimer(late, CONNECT_TIMEOUT);
  const stop = (): void => clearTimeout(timer);
  return socket.once(made, stop).once("close", stop);
}

/** Begins a connection for HTTP/2. */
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

/** Node 20 forgets `noDelay` where there is TLS, and the body of each call would wait 40 ms behind its head. */
class PromptAgent extends https.Agent {
  override createConnection(...asked: Parameters<https.Agent["createConnection"]>): Socket {
    return background(super.createConnection(...asked) as Socket).setNoDelay();
  }
}

/**
 * Listens to every connection to its end. The library stops when it gives up a connection that has failed,
 * which may be before the error is told, and an error that nobody listens to ends the process.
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
 * The connections to one node. Renewals have an HTTP/2 connection that nothing else can block;
 * streams and reads share another. Batches go over HTTP/1.1, one connection for each in flight, which
 * costs both ends less than HTTP/2.
 */
class NodeWire implements Wire {
  readonly #open = new Map<Via, Connection>();
  /** Given up, with calls under way. */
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
    // The library leaves a socket that is still connecting, and the process would wait minutes for it.
    // An AbortSignal would end it too, but Node 20 lets that keep every socket for good.
    const sockets = new Set<Socket>();
    let closed = false;
    const createConnection = (to: URL): Socket => {
      if (closed) throw new Error("closed"); // the library dials anew if it was closed during a ping
      const socket = background(dial(to, this.tls));
      sockets.add(socket);
      socket.once("end", () => {
        // Only an answer or an error ends the wait for a ping.
        if (manager.state() === "verifying") socket.destroy(new Error("the connection was ended"));
      });
      return socket.once("close", () => sockets.delete(socket));
    };
    const manager = new Http2Connections(
      this.base,
      // Ending one that idles is left to the server. The library would do it during the ping that precedes a call,
      // which then waits for good.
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

/** One for all clients: in Node 20 every promise of the process pays for each storage that was ever used. */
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

/** On Linux the time since boot counts sleep. */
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
