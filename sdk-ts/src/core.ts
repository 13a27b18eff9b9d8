/**
 * The implementation behind the public classes. It owns the transport and the current session, and
 * turns acquires, conversions and releases into session operations.
 */
import { create } from "@bufbuild/protobuf";

import { ClusterCheck } from "./cluster_check.js";
import { durationOut } from "./convert.js";
import { HoldfastError, invalid } from "./errors.js";
import { OpenSessionRequestSchema } from "./gen/holdfast/v1/session_pb.js";
import { Handle } from "./handle.js";
import { acquireOp, convertOp, type Hold, renewOp } from "./hold.js";
import { type Logger, safely } from "./logger.js";
import { lowers } from "./lowering.js";
import type { Op } from "./op.js";
import { Opening } from "./opening.js";
import {
  type AcquireOptions,
  type Config,
  type ConvertOptions,
  patienceOf,
  shortTtl,
  type Wait,
  waitOf,
} from "./options.js";
import { describe, raised } from "./outcome.js";
import type { Owner } from "./owner.js";
import { type Ambient, nonce, type Platform } from "./platform.js";
import { backoff, cancellation, Limit, sleep, unless } from "./retry.js";
import { type AcquireForm, conversionParents, parentGrants, resolveOwner, type Scope } from "./scope.js";
import { Session } from "./session.js";
import { KeepAlive } from "./timers.js";
import { type Call, type Kind, OPEN, parseEndpoint, Transport } from "./transport.js";
import { type Claim, label, type Mode } from "./types.js";

/** A caller waits at least this long for a release, even with a shorter `callTimeoutMs`. */
const RELEASE_GRACE = 5000;
/** How long an unreachable cluster may delay the exit of the process. */
const EXIT_TIMEOUT = 2000;

export class Core {
  readonly log: Logger;
  /** Aborted when the client is closed. */
  readonly life = new AbortController();
  readonly scope: Ambient<Scope>;
  readonly keepAlive = new KeepAlive();
  readonly clusterCheck: ClusterCheck;
  readonly #bases: readonly string[];
  readonly #sessions = new Set<Session>();
  #transport: Transport | undefined;
  #opening: Opening | undefined;
  #closing: Promise<void> | undefined;
  #removeExitHook: (() => void) | undefined;

  constructor(
    readonly config: Config,
    readonly platform: Platform,
  ) {
    this.#bases = config.endpoints.map((endpoint) => this.baseUrl(endpoint));
    this.scope = platform.ambient<Scope>();
    this.log = safely(config.logger);
    this.clusterCheck = new ClusterCheck(new Set(this.#bases), platform, this.log, this.life.signal);
    const short = shortTtl(config.ttlMs);
    if (short !== undefined) this.log.warn?.(short);
  }

  /** Parses an endpoint, and rejects a plaintext one if the client has TLS options (HF-11.11). */
  baseUrl(endpoint: string): string {
    const base = parseEndpoint(endpoint);
    if (!this.config.requireTls || base.startsWith("https://")) return base;
    throw invalid("endpoints", `${JSON.stringify(endpoint)} must start with https:// because the tls option is set`);
  }

  get releaseTimeoutMs(): number {
    return Math.max(RELEASE_GRACE, this.config.callTimeoutMs);
  }

  /** The transport, created on first use. Throws `CLOSED` after the client is closed. */
  get transport(): Transport {
    if (this.life.signal.aborted) throw this.life.signal.reason;
    this.#transport ??= new Transport(
      this.#bases,
      this.platform,
      this.log,
      this.config.followLeader,
    );
    return this.#transport;
  }


  /** Makes a unary call with retries. `description` names the call in error messages. */
  async call<T extends object>(
    what: string,
    kind: Kind,
    call: Call<T>,
    signal?: AbortSignal,
    timeoutMs = this.config.callTimeoutMs,
  ): Promise<T> {
    return await this.limited(what, timeoutMs, signal, async (cut) => {
      const [answer] = await this.transport.retrying(kind, call, cut);
      return answer;
    });
  }

  /** Runs `fn` with a signal that is aborted on timeout, on cancellation, or when the client closes. */
  async limited<T>(
    what: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    fn: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { transport } = this;
    const limit = new Limit(timeoutMs, [signal, this.life.signal]);
    try {
      return await this.keepAlive.until(fn(limit.signal));
    } catch (e) {
      throw limit.blame(e, what, transport.last);
    } finally {
      limit.done();
    }
  }


  /**
   * Returns the live session, opening one if necessary. If opening took so long that the session
   * has already expired locally, another one is opened.
   */
  async session(signal?: AbortSignal): Promise<Session> {
    const { transport } = this;
    const { passed } = this.clusterCheck;
    if (passed && this.#opening?.live && this.#opening.session !== undefined) return this.#opening.session;
    return await this.limited("open session", this.config.callTimeoutMs, signal, async (cut) => {
      if (!passed) await this.clusterCheck.verify(cut);
      for (;;) {
        const session = await this.#opened(transport, cut);
        if (session.alive()) return session;
      }
    });
  }

  /**
   * Waits for a session to open. Concurrent callers share one attempt, which is aborted when the
   * last of them stops waiting.
   */
  async #opened(transport: Transport, cut: AbortSignal): Promise<Session> {
    if (!this.#opening?.live) this.#opening = new Opening((end) => this.#open(transport, end));
    const opening = this.#opening;
    opening.waiters++;
    try {
      return await unless(cut, opening.promise);
    } finally {
      opening.waiters--;
      if (opening.waiters === 0 && opening.session === undefined) {
        opening.over = true;
        opening.cut.abort();
      }
    }
  }

  /** Opens a session. Retries reuse the nonce, so a lost response does not leak a second session. */
  async #open(transport: Transport, signal: AbortSignal): Promise<Session> {
    const { config } = this;
    const request = create(OpenSessionRequestSchema, {
      namespace: config.namespace,
      ttl: durationOut(config.ttlMs),
      metadata: config.metadata,
      nonce: nonce(),
    });
    const [answer, at] = await transport.retrying(
      OPEN,
      (s, cut) => s.session.openSession(request, { signal: cut }),
      signal,
    );
    const session = new Session(answer, at, {
      platform: this.platform,
      transport,
      log: this.log,
      namespace: config.namespace,
      ttlMs: config.ttlMs,
      marginMs: config.safetyMarginMs,
      onLoss: (hold) => hold.lost && config.telemetry?.lost(hold.lost.lostReason),
    });
    for (const old of this.#sessions) {
      if (old.ended !== undefined) void old.telling.then(() => this.#sessions.delete(old));
    }
    this.#sessions.add(session);
    this.#removeExitHook ??= this.platform.onExit?.(() => void this.keepAlive.until(this.#releaseAtExit()));
    session.begin();
    return session;
  }

  /**
   * Releases what a finished program still holds (HF-11.9). The client stays usable, because some hosts resume
   * after the event loop has drained. This runs only once, so a listener that acquires again cannot loop forever.
   */
  async #releaseAtExit(): Promise<void> {
    const limit = new Limit(EXIT_TIMEOUT, []);
    try {
      for (const session of [...this.#sessions].reverse()) {
        for (const hold of session.holds.values()) hold.markReleased();
        await session.close(limit.signal);
        await unless(limit.signal, session.telling);
      }
    } catch (e) {
      const cause = limit.blame(e, "close session", this.#transport?.last);
      this.log.warn?.(`locks held at exit remain until the session expires: ${String(cause)}`);
    } finally {
      limit.done();
    }
  }

  /** Closes the session and all connections. Repeated calls return the same promise. */
  close(): Promise<void> {
    this.#closing ??= this.keepAlive.until(this.#close()).finally(() => this.keepAlive.stop());
    return this.#closing;
  }

  async #close(): Promise<void> {
    const opening = this.#opening;
    const transport = this.#transport;
    this.life.abort(new HoldfastError("CLOSED", "the client is closed"));
    opening?.cut.abort();
    if (transport === undefined) return;
    transport.endChecks();
    const limit = new Limit(this.releaseTimeoutMs, []);
    try {
      await opening?.promise.catch(() => undefined); // the open may have succeeded just before the abort
      await opening?.session?.close(limit.signal);
      for (const session of this.#sessions) await session.telling;
    } catch (e) {
      const what = "close session (locks remain until it expires)";
      throw limit.blame(e, what, transport.last);
    } finally {
      limit.done();
      this.#removeExitHook?.();
      transport.close();
    }
  }


  async acquire(claims: readonly Claim[], o: AcquireOptions, form: AcquireForm = "plain"): Promise<Handle> {
    if (claims.length === 0) throw invalid("claims", "a lock needs at least one name");
    const wait = waitOf(o);
    const { owner, enclosing } = resolveOwner(this, claims, o, form);
    for (const outer of enclosing) outer.check();
    const { attempt, identity } = owner;
    const watched = this.config.telemetry?.acquire(claims);
    identity.reserved?.add(claims, form);
    let hold: Hold;
    try {
      const signals = [wait.signal, ...enclosing.map((outer) => outer.hold.lossSignal), attempt?.signal];
      hold = await this.keepAlive.until(this.#acquire(owner, claims, wait, signals));
    } catch (e) {
      identity.reserved?.delete(claims, form);
      watched?.end({ error: e instanceof HoldfastError ? e : undefined });
      throw e;
    }
    watched?.end({ token: hold.token });
    const handle = new Handle(this, hold, owner, { claims, form }, enclosing);
    if (attempt === undefined) return handle;
    if (attempt.signal.aborted) {
      await this.leave(handle); // the `run` ended after the lock was granted
      cancelled([attempt.signal], label(claims));
    }
    handle.addEventListener("lost", (e) => attempt.onLost(e.error));
    if (hold.lost !== undefined) attempt.onLost(hold.lost);
    if (form === "plain") attempt.handles.add(handle);
    return handle;
  }

  async #acquire(
    owner: Owner,
    claims: readonly Claim[],
    wait: Wait,
    signals: readonly (AbortSignal | undefined)[],
  ): Promise<Hold> {
    cancelled(signals, label(claims));
    if (wait.leaseMs === undefined) {
      const again = owner.line?.reenter(claims);
      if (again !== undefined) return again;
    }
    const session = await this.session(wait.signal);
    cancelled(signals, label(claims));
    const line = owner.lineIn(session);
    for (let givenBack = 0; ; ) {
      const parents = parentGrants(owner, claims);
      const tokens = parents.map((parent) => parent.token); // an upgrade may change them during the wait
      const op = acquireOp(line, claims, wait, parents);
      session.batcher.submit(op);
      await this.#outcome(session, op, wait, signals);
      if (op.anewAfter !== undefined) {
        const limit = new Limit(patienceOf(wait, this.config), signals);
        await unless(limit.signal, op.anewAfter).catch(() => undefined);
        // The grant may be an orphan, which is released only while its owner is idle, so back off.
        if (givenBack > 0) await sleep(backoff(givenBack), limit.signal);
        givenBack++;
        limit.done();
        continue;
      }
      if (op.error?.reason === "WAIT_LIMIT_REACHED" && !wait.limited) continue;
      if (op.error !== undefined) throw op.error;
      const { hold } = op;
      if (hold === undefined) throw new HoldfastError("INTERNAL", `${op.label}: GRANTED response has no grant`);
      hold.inheritFrom(parents.filter((parent, i) => hold.token === parent.token || hold.token === tokens[i]));
      return hold;
    }
  }

  /**
   * Waits for the outcome of an operation. On cancellation or timeout it abandons the operation,
   * which cancels the wait and releases a grant that raced with the cancel (HF-7.5).
   */
  async #outcome(
    session: Session,
    op: Op,
    wait: Pick<Wait, "limited" | "waitMs">,
    signals: readonly (AbortSignal | undefined)[],
  ): Promise<void> {
    const limit = new Limit(patienceOf(wait, this.config), signals);
    await this.keepAlive.until(finality(op, limit));
    limit.done();
    if (op.final || op.error !== undefined) return;
    const e = limit.blame(undefined, op.label, op.failure) as HoldfastError;
    if (op.waiting && e.reason === "CANCELLED") describe(op, e);
    session.batcher.abandon(op);
    throw e;
  }


  /** Releases a handle. The grant is released with the last handle that shares it. */
  async release(handle: Handle): Promise<void> {
    if (!handle.leave()) return;
    const { hold, owner } = handle;
    this.config.telemetry?.released((this.platform.clock() - handle.acquiredAt) / 1000);
    owner.attempt?.handles.delete(handle);
    await this.#release(hold);
    // This must follow the release, or another task of the `run` could re-enter the grant first.
    owner.identity.reserved?.delete(handle.requested.claims, handle.requested.form);
  }

  async #release(hold: Hold): Promise<void> {
    const { session } = hold;
    const op = hold.dropUse();
    if (op === undefined || session.ended !== undefined) return;
    session.batcher.submit(op);
    const limit = new Limit(this.releaseTimeoutMs, []);
    await this.keepAlive.until(finality(op, limit));
    limit.done();
    const last = op.failure ?? session.context.transport.last;
    if (!op.final) throw limit.blame(undefined, `release ${op.label}`, last);
    // A session that has ended holds no locks, so the release counts as successful.
    if (HoldfastError.is(op.error, "SESSION_EXPIRED", "SESSION_NOT_FOUND", "CLOSED")) return;
    if (op.error !== undefined) throw op.error;
  }

  /** Releases a handle and logs any error instead of throwing it. */
  async leave(handle: Handle): Promise<void> {
    try {
      await this.release(handle);
    } catch (e) {
      this.log.warn?.(`failed to release ${handle.hold.name}: ${String(e)}`);
    }
  }

  /** Runs `fn` outside any scope, so that event listeners do not inherit the current task's locks. */
  outside(tell: () => void): void {
    this.scope.run(undefined, tell);
  }

  async renew(handle: Handle, signal: AbortSignal | undefined): Promise<void> {
    handle.check();
    const { session, tokenSources } = handle.hold;
    const leased = tokenSources.filter((parent) => parent.leaseMs > 0 && !parent.gone);
    const renewals = [handle.hold, ...leased].map(async (hold) => {
      const op = renewOp(hold);
      session.batcher.submit(op);
      await this.#outcome(session, op, { limited: true, waitMs: 0 }, [signal]);
      if (op.error !== undefined && handle.lost === undefined && !hold.gone) throw op.error;
    });
    await Promise.all(renewals);
    handle.check();
  }

  /**
   * Changes the mode of one claim. Conversions of a hold are serialized: each waits for the outcome
   * of the previous one, even if that one was cancelled.
   */
  async convert(handle: Handle, name: string, mode: Mode | "drop", o: ConvertOptions): Promise<void> {
    handle.check();
    const wait = waitOf(o);
    const { hold } = handle;
    const { session } = hold;
    for (;;) {
      await this.keepAlive.until(this.#turn(hold, name, wait));
      let op: Op;
      try {
        handle.check();
        const wanted = hold.wanted(name, mode);
        if (wanted === undefined) {
          hold.nextConversion();
          return;
        }
        op = convertOp(hold, name, wanted, wait, conversionParents(this, handle, o.parent));
        op.before = hold.mode(name) ?? op.before;
        if (mode !== "drop" && mode !== wanted) op.lowerTo = mode;
        hold.converting = true;
        hold.reentered = false;
        session.batcher.submit(op);
        if (lowers(op) && !raised(op)) session.lowerings.begin(hold.id);
      } catch (e) {
        hold.nextConversion();
        throw e;
      }
      await this.#outcome(session, op, wait, [wait.signal]);
      if (op.lowering !== undefined) {
        // SIX covers the requested mode, so the call has succeeded even if the downgrade finishes
        // in the background.
        const limit = new Limit(this.config.callTimeoutMs, [wait.signal]);
        await this.keepAlive.until(finality(op.lowering, limit));
        limit.done();
      }
      if (op.error === undefined || hold.lost !== undefined) {
        handle.check();
        return;
      }
      if (op.error.reason !== "WAIT_LIMIT_REACHED" || wait.limited) throw op.error;
    }
  }

  /** Takes the hold's conversion lock, or throws on cancellation or timeout. */
  async #turn(hold: Hold, name: string, wait: Wait): Promise<void> {
    const limit = new Limit(patienceOf(wait, this.config), [wait.signal]);
    let mine = false;
    let leave: () => void = () => undefined;
    await new Promise<void>((resolve) => {
      leave = hold.queue(() => {
        mine = true;
        resolve();
      });
      limit.whenCut(resolve);
    });
    limit.done();
    if (mine) return;
    leave();
    throw limit.blame(undefined, `convert ${name} (queued behind another conversion)`, undefined);
  }

  /**
   * Converts every claim to `mode`. A claim that is already exclusive is still converted while
   * another conversion is pending, because that one may downgrade it.
   */
  async convertAll(handle: Handle, mode: Mode, o: ConvertOptions): Promise<void> {
    for (const c of handle.claims) {
      const undone = mode === "exclusive" && handle.hold.busy;
      if (c.mode !== mode || undone) await this.convert(handle, c.name, mode, o);
    }
    handle.check();
  }
}

function cancelled(signals: readonly (AbortSignal | undefined)[], what: string): void {
  const aborted = signals.find((signal) => signal?.aborted);
  if (aborted !== undefined) throw cancellation(aborted, what);
}

/** Resolves when the operation wakes its caller or the deadline aborts, whichever comes first. */
function finality(op: Op, limit: Limit): Promise<void> {
  if (op.final) return Promise.resolve();
  return new Promise((resolve) => {
    op.onDone = resolve;
    limit.whenCut(resolve);
  });
}
