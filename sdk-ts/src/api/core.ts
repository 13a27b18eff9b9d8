/**
 * The implementation behind the public classes. It owns the router and the current session, and
 * turns acquires and releases into session operations.
 */
import { create } from "@bufbuild/protobuf";

import { HoldfastError, invalidArgument } from "../errors.js";
import { OpenSessionRequestSchema } from "../gen/holdfast/v1/session_pb.js";
import { type Logger, safeLogger } from "../logger.js";
import { checkNames } from "../names.js";
import { Deadline, raceAbort } from "../platform/abort.js";
import { type AsyncContext, newNonce, type Platform } from "../platform/platform.js";
import { ProcessRef } from "../platform/timers.js";
import { durationToProto } from "../protoconv.js";
import { SessionOpener } from "../session/opener.js";
import { Session } from "../session/session.js";
import type { Hold, Op, SessionContext, SessionView } from "../session/state.js";
import type { TraceContext } from "../telemetry.js";
import { ClusterCheck } from "../transport/cluster_check.js";
import { Credentials } from "../transport/credentials.js";
import { type Call, parseEndpoint } from "../transport/endpoint.js";
import { type CallPolicy, OPEN } from "../transport/policy.js";
import { Router } from "../transport/router.js";
import { Transport } from "../transport/transport.js";
import { RedirectPolicy } from "../transport/trust.js";
import { type Claim, formatClaims } from "../types.js";
import type { HandleRef } from "./abandoned.js";
import { BlockedWaits } from "./blocked.js";
import { cacheRequest, LockCache } from "./cache.js";
import { Use } from "./cached_grant.js";
import type { DeclarationScope } from "./declaration.js";
import { HandleImpl } from "./handle.js";
import type { AcquireOptions, Handle, Scope } from "./interfaces.js";
import {
  type CloseOptions,
  closeTimeout,
  type Config,
  resolveWait,
  shortTtlWarning,
  type WaitParams,
} from "./options.js";
import { continuesWork, listedHandles, listGrants, type Listing, place, type Placement, retireCached } from "./ownership.js";
import { awaitPause, openWithinLimit } from "./pause.js";
import { registerInnerUses, requestGrant } from "./request.js";
import type { AcquireSpec } from "./scope.js";
import { HeldHandles, isUnsettled, settle } from "./shutdown.js";
import { acrossSessions, throwIfCancelled, waitForCompletion } from "./waiting.js";

/** A caller waits at least this long for a release, even with a shorter `callTimeoutMs`. */
const MIN_RELEASE_TIMEOUT_MS = 5000;
/** How long an unreachable cluster may delay the exit of the process. */
const EXIT_TIMEOUT_MS = 2000;

export class Core {
  readonly log: Logger;
  /** Logs a warning that explains a hang or a lost error. Without a logger, it goes to the console. */
  readonly warn: (message: string) => void;
  /** Aborted when a close starts. */
  readonly closing = new AbortController();
  /** Aborted when a close stops waiting for held locks. */
  readonly lifetime = new AbortController();
  readonly scope: AsyncContext<Scope>;
  readonly declared: AsyncContext<DeclarationScope>;
  readonly processRef = new ProcessRef();
  readonly clusterCheck: ClusterCheck;
  readonly #baseUrls: readonly string[];
  readonly #redirectPolicy: RedirectPolicy;
  readonly #sessions = new Set<Session>();
  readonly #held: HeldHandles;
  readonly #blocked: BlockedWaits;
  readonly #cache: LockCache;
  #router: Router | undefined;
  #opening: SessionOpener | undefined;
  #closed: Promise<void> | undefined;
  #removeExitHook: (() => void) | undefined;

  constructor(
    readonly config: Config,
    readonly platform: Platform,
    private readonly credentials = new Credentials(),
  ) {
    this.#baseUrls = config.endpoints.map((endpoint) => this.baseUrl(endpoint));
    this.scope = platform.createContext<Scope>();
    this.declared = platform.createContext<DeclarationScope>();
    this.log = safeLogger(config.logger);
    this.warn = (message) => safeLogger(config.logger ?? console).warn?.(message);
    this.#held = new HeldHandles(this, this.warn);
    this.#blocked = new BlockedWaits(this.warn);
    this.#cache = new LockCache(platform, config.telemetry);
    this.clusterCheck = new ClusterCheck(platform, credentials, this.log, this.lifetime.signal);
    this.#redirectPolicy = new RedirectPolicy(this.#baseUrls, config.trustedHosts, credentials);
    const warning = shortTtlWarning(config.ttlMs);
    if (warning !== undefined) this.log.warn?.(warning);
  }

  /** Parses an endpoint, and rejects a plaintext one if the client has TLS options or a token. */
  baseUrl(endpoint: string): string {
    const url = this.credentials.checkEndpoint(parseEndpoint(endpoint));
    if (!this.credentials.tls || url.startsWith("https://")) return url;
    throw invalidArgument(
      "endpoints",
      `${JSON.stringify(endpoint)} must start with https:// because the tls option is set`,
    );
  }

  get releaseTimeoutMs(): number {
    return Math.max(MIN_RELEASE_TIMEOUT_MS, this.config.callTimeoutMs);
  }

  /** The router, created on first use. Throws `CLOSED` after the client is closed. */
  get router(): Router {
    if (this.lifetime.signal.aborted) throw this.lifetime.signal.reason;
    const { followLeader } = this.config;
    this.#router ??= new Router(
      new Transport(this.#baseUrls, this.platform, this.log, followLeader, this.credentials),
      this.config.namespace,
      this.#redirectPolicy,
    );
    return this.#router;
  }

  /** Makes a unary call with retries. `description` names the call in error messages. */
  async call<T extends object>(
    description: string,
    policy: CallPolicy,
    call: Call<T>,
    signal?: AbortSignal,
    timeoutMs = this.config.callTimeoutMs,
  ): Promise<T> {
    return await this.withTimeout(description, timeoutMs, [signal], async (callSignal) => {
      const [response] = await this.router.callWithRetry(policy, call, callSignal);
      return response;
    });
  }

  /** Runs `fn` with a signal that is aborted on timeout, on cancellation, or when the client closes. */
  async withTimeout<T>(
    description: string,
    timeoutMs: number,
    signals: readonly (AbortSignal | undefined)[],
    fn: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { router } = this;
    const deadline = new Deadline(timeoutMs, [...signals, this.lifetime.signal]);
    try {
      return await this.processRef.until(fn(deadline.signal));
    } catch (e) {
      throw deadline.toError(e, description, router.current.lastError);
    } finally {
      deadline.dispose();
    }
  }

  /**
   * Returns the live session, opening one if necessary. If opening took so long that the session
   * has already expired, locally or at the server, another one is opened (HF-11.40).
   */
  async session(signals: readonly (AbortSignal | undefined)[] = [], wait?: WaitParams): Promise<Session> {
    const { router } = this;
    const { passed } = this.clusterCheck;
    if (passed && this.#opening?.usable && this.#opening.session !== undefined) return this.#opening.session;
    return await openWithinLimit(router, wait, (paused) =>
      this.withTimeout("open session", this.config.callTimeoutMs, [...signals, paused], async (callSignal) => {
        if (!passed) await this.clusterCheck.verify(router.seed, callSignal);
        for (;;) {
          if (!this.#opening?.usable) this.#opening = new SessionOpener((openSignal) => this.#open(router, openSignal));
          try {
            const session = await this.#opening.join(callSignal);
            if (session.alive()) return session;
          } catch (e) {
            if (!HoldfastError.is(e, "SESSION_EXPIRED")) throw e;
          }
        }
      }),
    );
  }

  /** The configured session metadata, or the platform's default. */
  get metadata(): string {
    return this.config.metadata ?? this.platform.metadata ?? "";
  }

  /** Opens a session. Retries reuse the nonce, so a lost response does not leak a second session. */
  async #open(router: Router, signal: AbortSignal): Promise<Session> {
    const { config } = this;
    const request = create(OpenSessionRequestSchema, {
      namespace: config.namespace,
      ttl: durationToProto(config.ttlMs),
      metadata: this.metadata,
      nonce: newNonce(),
    });
    const [response, timing, transport] = await router.callWithRetry(
      OPEN,
      (s, callSignal) => s.session.openSession(request, { signal: callSignal }),
      signal,
    );
    const session = new Session(response, timing, this.sessionContext(transport));
    for (const old of this.#sessions) {
      if (old.ended !== undefined) void old.closeCall.then(() => this.#sessions.delete(old));
    }
    this.#sessions.add(session);
    transport.onEpoch = (ref) => session.checkEpoch(ref);
    this.#removeExitHook ??= this.platform.onExit?.(() => this.#onExit());
    session.start();
    return session;
  }

  /** Returns the dependencies and settings of a session in the cluster that `transport` reaches. */
  sessionContext(transport: Transport): SessionContext {
    const { namespace, ttlMs, safetyMarginMs: marginMs, telemetry } = this.config;
    const onLoss = (hold: Hold): void => hold.lost && telemetry?.lost(hold.lost.lostReason);
    return { platform: this.platform, transport, log: this.log, namespace, ttlMs, marginMs, onLoss };
  }

  /** The program may resume while cancels settle, so its locks are then released only when it has finished again. */
  #onExit(): void {
    const release = (): void => void this.processRef.until(this.#releaseAtExit());
    const unsettled = [...this.#sessions].filter(isUnsettled);
    if (unsettled.length === 0) {
      release();
      return;
    }
    this.#removeExitHook = this.platform.onExit?.(release);
    void this.processRef.until(Promise.all(unsettled.map(settle)));
  }

  /**
   * Releases what a finished program still holds (HF-11.9). The client stays usable, because some hosts resume
   * after the event loop has drained. This runs only once, so a listener that acquires again cannot loop forever.
   */
  async #releaseAtExit(): Promise<void> {
    const deadline = new Deadline(EXIT_TIMEOUT_MS, []);
    try {
      for (const session of [...this.#sessions].reverse()) {
        for (const hold of session.holds.values()) hold.markReleased();
        await session.close(deadline.signal);
        await raceAbort(deadline.signal, session.closeCall);
      }
    } catch (e) {
      const cause = deadline.toError(e, "close session", this.#router?.current.lastError);
      this.log.warn?.(`locks held at exit remain until the session expires: ${String(cause)}`);
    } finally {
      deadline.dispose();
    }
  }

  /** Closes the session and all connections. Repeated calls return the same promise. */
  close(options: CloseOptions = {}): Promise<void> {
    this.#closed ??= this.#drainAndClose(closeTimeout(options), options.release).finally(() => this.processRef.stop());
    return this.#closed;
  }

  async #drainAndClose(timeoutMs: number, release = false): Promise<void> {
    const closed = new HoldfastError("CLOSED", "the client is closed");
    this.closing.abort(closed);
    this.#cache.close();
    this.#removeExitHook?.();
    if (!release && this.#held.size > 0) await this.#held.drain(timeoutMs);
    this.lifetime.abort(closed);
    this.#blocked.stop();
    await this.processRef.until(this.#close(release));
  }

  async #close(release: boolean): Promise<void> {
    const opening = this.#opening;
    const router = this.#router;
    opening?.controller.abort();
    if (router === undefined) return;
    router.stop();
    const deadline = new Deadline(this.releaseTimeoutMs, []);
    try {
      await opening?.promise.catch(() => undefined); // the open may have succeeded just before the abort
      await settle(opening?.session);
      if (!release) this.#held.leaveToExpire(opening?.session);
      await opening?.session?.close(deadline.signal);
      for (const session of this.#sessions) await session.closeCall;
    } catch (e) {
      const description = "close session (locks remain until it expires)";
      throw deadline.toError(e, description, router.current.lastError);
    } finally {
      deadline.dispose();
      this.#removeExitHook?.();
      router.close();
    }
  }

  /** Makes a close wait for the handle of a borrowed grant, which needs the client's renewals. */
  remember(ref: HandleRef): void {
    this.#held.add(ref, undefined);
  }

  /** Records that a handle was released or lost. */
  forget(ref: HandleRef): void {
    this.#held.delete(ref);
    this.#blocked.delete(ref);
  }

  async acquire(spec: AcquireSpec, options: AcquireOptions): Promise<Handle> {
    const { claims } = spec;
    if (claims.length === 0) throw invalidArgument("claims", "a lock needs at least one name");
    checkNames(claims);
    const placement = place(this, spec, options);
    const { owner, outer, group } = placement;
    const { attempt } = owner;
    const inherited = outer.find((handle) => handle.declaration !== undefined)?.declaration;
    const declaration = options.declaration ?? inherited ?? this.declared.get()?.declaration;
    const wait = resolveWait(options, declaration);
    for (const handle of outer) handle.check();
    const closed = (continuesWork(placement) ? this.lifetime : this.closing).signal;
    const span = this.config.telemetry?.acquire(claims);
    const request = cacheRequest(spec, options, placement, wait);
    let granted: Use | Hold | undefined = request && this.#cache.hit(request);
    // A stack trace would cost more than the rest of a hit.
    const site = spec.block || granted !== undefined ? undefined : new Error();
    const unreserve = (): void => group?.names.count(claims, -1);
    if (granted === undefined) {
      const stopWaiting = options.background ? undefined : this.#blocked.waiting(claims, owner);
      const send = (rest: WaitParams): Promise<Hold> => this.#send(placement, claims, rest, closed, span?.trace);
      group?.join(claims);
      try {
        granted = await this.processRef.until(request === undefined ? send(wait) : this.#cache.acquire(request, send));
      } catch (e) {
        unreserve();
        span?.end({ error: e instanceof HoldfastError ? e : undefined });
        throw e;
      } finally {
        if (group !== undefined) group.pending--;
        stopWaiting?.();
      }
    }
    const use = granted instanceof Use ? granted : undefined;
    const hold = granted instanceof Use ? granted.grant.hold : granted;
    span?.end({ token: hold.token });
    const handle: Handle = new HandleImpl(this, { hold, use, owner, declaration, span: span?.hold?.(hold.id) }, outer);
    if (use !== undefined || (group !== undefined && group.size > 1)) owner.restrictTo(handle);
    if (attempt?.signal.aborted || closed.aborted) {
      await this.releaseQuietly(handle); // the `run` ended or the client closed after the lock was granted
      throwIfCancelled([attempt?.signal, closed], formatClaims(claims));
    }
    hold.used = true;
    this.#held.add(handle.clientRef, spec.block ? undefined : { site, lockDelayMs: wait.lockDelayMs });
    this.#blocked.add(handle.clientRef);
    if (attempt === undefined) return handle;
    handle.onLost((error) => attempt.onLost(error));
    if (hold.lost !== undefined) attempt.onLost(hold.lost);
    attempt.add(handle, spec.block === true, unreserve);
    return handle;
  }

  /** Acquires without the cache. `closed` is the signal with which a close cancels this acquire. */
  #send(
    placement: Placement,
    claims: readonly Claim[],
    wait: WaitParams,
    closed: AbortSignal,
    trace: TraceContext | undefined,
  ): Promise<Hold> {
    const { owner, outer } = placement;
    // The acquire follows the loss of these grants from now on, so it must not meet a later use of them.
    retireCached(outer);
    const signals = [wait.signal, ...outer.map((handle) => handle.hold.lossSignal), owner.attempt?.signal, closed];
    const reopen = (): Promise<Session> => {
      throwIfCancelled(signals, formatClaims(claims));
      return this.session([wait.signal, closed]);
    };
    return acrossSessions(this, wait, reopen, (rest) => this.#sendInSession(placement, claims, rest, signals, trace));
  }

  async #sendInSession(
    placement: Placement,
    claims: readonly Claim[],
    wait: WaitParams,
    signals: readonly (AbortSignal | undefined)[],
    trace: TraceContext | undefined,
  ): Promise<Hold> {
    const { owner } = placement;
    throwIfCancelled(signals, formatClaims(claims));
    if (wait.leaseMs === undefined) {
      const reentered = owner.state?.reenter(claims);
      if (reentered !== undefined) return reentered;
    }
    const startedAt = this.platform.clock();
    const session = await this.session(signals, wait);
    const { busy } = session.context.transport.throttle;
    const rest = busy ? await awaitPause(this, session, formatClaims(claims), wait, startedAt, signals) : wait;
    const cached = retireCached(listedHandles(placement, claims));
    if (cached.length > 0) await registerInnerUses(this, cached, signals);
    throwIfCancelled(signals, formatClaims(claims));
    const list = (): Listing => listGrants(placement, claims);
    return await requestGrant(this, { owner: owner.stateIn(session), claims, wait: rest, list, signals, trace });
  }

  /** Releases a handle. The grant is released with the last handle that shares it, unless the cache keeps it. */
  async release(handle: Handle): Promise<void> {
    if (!handle.markReleased()) return;
    const { hold, use, owner } = handle;
    this.config.telemetry?.released((this.platform.clock() - handle.acquiredAt) / 1000);
    owner.attempt?.delete(handle);
    const op = (use ?? hold).releaseRef();
    if (op !== undefined) await this.sendRelease(hold.session, op, handle.span?.trace);
  }

  /** Sends the release that dropping a reference has produced, if any, and waits for its result. */
  async sendRelease(session: SessionView, op: Op | undefined, trace: TraceContext | undefined): Promise<void> {
    if (op === undefined || session.ended !== undefined) return;
    op.trace = trace;
    session.batcher.submit(op);
    const deadline = new Deadline(this.releaseTimeoutMs, []);
    await this.processRef.until(waitForCompletion(op, deadline));
    deadline.dispose();
    const lastError = op.lastFailure ?? session.context.transport.lastError;
    if (!op.done) throw deadline.toError(undefined, `release ${op.label}`, lastError);
    // A session that has ended holds no locks, so the release counts as successful.
    if (HoldfastError.is(op.error, "SESSION_EXPIRED", "SESSION_NOT_FOUND", "CLOSED")) return;
    if (op.error !== undefined) throw op.error;
  }

  /** Releases a handle and logs any error instead of throwing it. */
  async releaseQuietly(handle: Handle): Promise<void> {
    try {
      await this.release(handle);
    } catch (e) {
      this.log.warn?.(`failed to release ${handle.hold.name}: ${String(e)}`);
    }
  }

  /** Runs `fn` outside any scope, so that event listeners do not inherit the current task's locks. */
  runOutsideScope(fn: () => void): void {
    this.scope.run(undefined, () => this.declared.run(undefined, fn));
  }
}
