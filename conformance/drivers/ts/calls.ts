/** Translates the conformance runner's commands into SDK calls. */
import { AsyncResource } from "node:async_hooks";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Worker } from "node:worker_threads";

import type { DescMessage, Message, MessageInitShape } from "@bufbuild/protobuf";
import * as node from "@holdfast/client";
import { Guard, StaleError } from "@holdfast/client/fence";
import type * as web from "@holdfast/client/web";

import { environment } from "./environment.js";
import { CLIENT_EXTRAS } from "./extras.js";
import {
  type Acquire,
  type Claim,
  type Command,
  EventKind,
  type EventSchema,
  type HandleSchema,
  type Open,
  type ReportSchema,
  type ResultSchema,
  WatchKind,
} from "./gen/holdfast/conformance/v1/driver_pb.js";
import { blockerCells, eventRow, leaderRow, read, parseMode, formatMode, row } from "./rows.js";
import { work, WorkFailure } from "./work.js";

type Init<Schema extends DescMessage> = Exclude<MessageInitShape<Schema>, Message>;
type Result = Init<typeof ResultSchema>;
export type Report = NonNullable<Init<typeof ReportSchema>["report"]>;
type CallResult = Result | undefined | Promise<Result | undefined>;
type Action = Exclude<Command["action"], { case: undefined }>;
type Call<Value> = (value: Value, job: Job) => CallResult;

interface Held {
  handle: node.Handle;
  election: node.Election | undefined;
  /** The async context of a block of the handle, which never ends. The SDK ignores it once the handle is released. */
  block: AsyncResource;
}

const UNSUPPORTED = "UNSUPPORTED";
const EXTRAS = ["context", "context-cause", "worker", "unhandled", ...Object.keys(CLIENT_EXTRAS)];
const FEATURES = ["deadline", "election", "pool", "group", "under", "explain", "run", "fence", "tls", "auth", "cached", ...EXTRAS];

/** The objects created by earlier commands, keyed by the names that the runner assigned. */
const clients = new Map<string, { client: web.Client; open: Open; owners: Map<string, node.Owner> }>();
const handles = new Map<string, Held>();
const handlesByTask = new Map<string, Held[]>();
const declarations = new Map<string, node.Declaration>();
const pools = new Map<string, node.Pool<string>>();
/** The election objects of the Work commands that lead, by command ID. */
const elections = new Map<bigint, node.Election>();
const jobs = new Map<bigint, Job>();
/** The completion of each task's last command. Commands of the same task run sequentially. */
const taskQueues = new Map<string, Promise<void>>();
let guard = new Guard();
let unhandled = 0;
for (const kind of ["unhandledRejection", "uncaughtException"]) {
  process.on(kind, (e: unknown) => {
    unhandled++;
    console.error(`${kind}:`, e);
  });
}

/** A queued or running command. It is registered on creation so that it can be cancelled before it starts. */
class Job {
  readonly controller = new AbortController();
  proceed: (fail: boolean) => void = () => undefined;
  /** Resolves to `Proceed.fail`. */
  readonly proceeded = new Promise<boolean>((resolve) => (this.proceed = resolve));

  constructor(
    readonly id: bigint,
    readonly line: string,
    readonly push: (event: Init<typeof EventSchema>) => void,
  ) {
    jobs.set(id, this);
  }
}

/** Starts a command, or queues it behind those of its task. Its result and events go to `report`. */
export function dispatch(command: Command, report: (report: Report) => void): void {
  const { id, line } = command;
  const job = new Job(id, line, (event) => report({ case: "event", value: event }));
  const run = async (): Promise<void> => {
    const result = await execute(command, job);
    report({ case: "result", value: { ...result, command: id } });
  };
  if (line === "") void run();
  else taskQueues.set(line, (taskQueues.get(line) ?? Promise.resolve()).then(run));
}

/** Forgets the objects of all earlier commands, without closing them. */
export function reset(): void {
  for (const map of [clients, handles, handlesByTask, declarations, pools, elections, jobs, taskQueues]) map.clear();
  guard = new Guard();
}

/** Forgets a handle and returns it. */
export function drop(name: string): node.Handle {
  const held = handles.get(name);
  if (held === undefined) throw new Error(`no handle ${name}`);
  handles.delete(name);
  for (const [line, list] of handlesByTask) handlesByTask.set(line, list.filter((other) => other !== held));
  return held.handle;
}

/** Executes a command. If the command names a handle, the result includes that handle's current state. */
async function execute({ action }: Command, job: Job): Promise<Result> {
  if (action.case === undefined) return { reason: UNSUPPORTED };
  const name = "handle" in action.value ? action.value.handle : "";
  if (name !== "" && action.case !== "acquire" && !handles.has(name)) {
    return { reason: UNSUPPORTED, message: `no handle ${name}` };
  }
  const call: Call<never> = calls[action.case];
  const result = await Promise.resolve()
    .then(() => call(action.value as never, job))
    .catch(errorResult);
  jobs.delete(job.id);
  const handle = handles.get(name)?.handle;
  return { ...result, ...(handle === undefined ? {} : { handle: handleState(handle) }) };
}

/** The handler for each command. Returning undefined reports success with an empty result. */
const calls: { [A in Action as A["case"]]: Call<A["value"]> } = {
  hello: () => ({
    driver: { sdk: "ts", version: "dev", flavors: ["async", "web"], features: FEATURES },
  }),
  open: (request) => {
    const { endpoints, namespace, authority, identity } = request;
    const metadata = request.metadata === "" ? undefined : request.metadata;
    // Browsers do not accept a custom CA, cannot read files, and resolve names themselves.
    const resolves = environment.resolvesNames && endpoints.some((url) => url.includes(".test:"));
    const nodeOnly = authority || request.caFile || request.authTokenFile || resolves;
    if (nodeOnly && request.flavor === "web") return { reason: "UNSUPPORTED" };
    const tls = authority === "" ? {} : { tls: { ca: authority, cert: identity, key: identity } };
    const options = definedFields(request, "ttlMs", "callTimeoutMs", "safetyMarginMs", "followLeader", "trustedHosts");
    const createClient = request.flavor === "web" ? environment.createWebClient : environment.createNodeClient;
    clients.set(request.client, {
      client: createClient({ endpoints, namespace, metadata, ...options, ...tls, ...credentialOptions(request) }),
      open: request,
      owners: new Map(),
    });
    return undefined;
  },
  close: async (c) => {
    await clients.get(c.client)!.client.close(definedFields(c, "timeoutMs", "release"));
    return undefined;
  },
  revoke: async (r) => {
    await clients.get(r.client)!.client.admin.revokeGrant(`${r.grantId}-${r.sessionId}`);
    return undefined;
  },
  acquire,
  release: async (r) => {
    const { handle, election } = handles.get(r.handle)!;
    await (r.resign ? election!.resign() : handle.release());
    return undefined;
  },
  renew: async (r, { controller: { signal } }) => {
    await handles.get(r.handle)!.handle.renew({ ...definedFields(r, "leaseMs", "minHoldMs"), signal });
    return undefined;
  },
  convert: async (c, { controller: { signal } }) => {
    const { handle } = handles.get(c.handle)!;
    const options = { ...definedFields(c, "waitMs", "priority"), signal };
    await (c.mode === "" ? handle.drop(c.name) : handle.convert(c.name, parseMode(c.mode), options));
    return undefined;
  },
  check: () => undefined,
  cancel: (c) => {
    jobs.get(c.command)?.controller.abort();
    return undefined;
  },
  look: async (l, { controller }) => ({ rows: await read(clients.get(l.client)!.client, l, controller.signal) }),
  watch: async (request, { id, push, controller: { signal } }) => {
    const { client } = clients.get(request.client)!;
    const emitRow = (value: Init<typeof EventSchema>["row"] & object): void =>
      push({ kind: EventKind.ROW, command: id, row: value });
    if (request.kind === WatchKind.LEADERS) {
      for await (const leader of client.election(request.name).observe({ signal })) emitRow(leaderRow(leader));
      return undefined;
    }
    try {
      for await (const e of client.watch(request.name, { cursor: request.cursor, signal })) emitRow(eventRow(e));
    } catch (e) {
      if (!node.HoldfastError.is(e, "COMPACTED")) throw e;
      emitRow(row({ what: "event", kind: e.reason }));
    }
    return undefined;
  },
  run: async (r, { id, push, proceeded, controller: { signal } }) => {
    const { client } = clients.get(r.client)!;
    let attempts = 0;
    const result = await client
      .run(async (owner) => {
        attempts++;
        for (const [i, claim] of r.claims.entries()) {
          await lockOf(client, [claim]).acquire({ signal, owner });
          if (i > 0 || attempts > 1) continue;
          push({ kind: EventKind.STEP, command: id });
          await proceeded;
        }
      })
      .then(() => ({}), errorResult);
    return { ...result, attempts };
  },
  proceed: (p) => {
    jobs.get(p.command)?.proceed(p.fail);
    return undefined;
  },
  work: async (w, { id, push, proceeded, controller: { signal } }) => {
    const { client } = clients.get(w.client)!;
    const election = client.election(w.name);
    elections.set(id, election);
    await work(w, { client, election, signal, proceeded, emit: (value) => push({ kind: EventKind.ROW, command: id, row: value }) });
    return signal.aborted ? { reason: "CANCELLED" } : undefined;
  },
  proclaim: async (p, { controller: { signal } }) => {
    await (handles.get(p.handle)?.election ?? elections.get(p.command))!.proclaim(p.value, { signal });
    return undefined;
  },
  fence: (f) => {
    guard.check(f.resource, f.token, f.read ? "read" : "write");
    return undefined;
  },
  extra: async (x) => {
    if (x.name === "unhandled") return { rows: [row({ count: String(unhandled) })] };
    if (x.name === "context-cause") {
      const { reason, failure } = errorResult(handles.get(x.handle)!.handle.signal.reason);
      return { rows: [row({ cause: reason ?? "", lost: failure?.lost ?? "" })] };
    }
    const action = CLIENT_EXTRAS[x.name];
    if (action !== undefined) return { rows: [row(await action(clients.get(x.client)!.client))] };
    if (x.name !== "worker") return { reason: UNSUPPORTED };
    const { endpoints, namespace } = clients.get(x.client)!.open;
    const worker = new Worker(new URL("worker.js", import.meta.url), { workerData: { endpoints, namespace } });
    const [exit] = (await once(worker, "exit")) as [number];
    return { rows: [row({ acquired: exit === 0 })] };
  },
};

async function acquire(a: Acquire, job: Job): Promise<Result | undefined> {
  const { client, open, owners } = clients.get(a.client)!;
  if (open.flavor === "web" && (a.reentrant || a.inside !== "")) return { reason: UNSUPPORTED };
  const options: node.AcquireOptions = {
    ...definedFields(a, "waitMs", "priority", "leaseMs", "maxHoldMs", "lockDelayMs", "minHoldMs", "notifyContention"),
    cached: a.cached,
    ...(a.releaseOwner ? { onDeadlock: "release-owner" } : {}),
    ...(a.background && !a.campaign ? { background: true } : {}),
    ...(a.metadata === "" || a.campaign ? {} : { metadata: a.metadata }),
    signal: job.controller.signal,
  };
  if (a.deadlineMs !== undefined) void environment.sleep(a.deadlineMs).then(() => job.controller.abort());
  const election = a.campaign ? client.election(a.claims[0]!.name) : undefined;
  const acquireHandle = async (): Promise<node.Handle | undefined> => {
    if (election !== undefined) return await election.campaign(a.metadata, options);
    const lock = a.items.length > 0 ? poolOf(client, a) : lockOf(client, a.claims, a.reentrant);
    return await (a.try ? lock.tryAcquire(options) : lock.acquire(options));
  };
  const taskHandles = handlesByTask.get(job.line) ?? [];
  const enclosing = handles.get(a.inside) ?? taskHandles.findLast(({ handle }) => !handle.released && !handle.lost);
  if (a.owner !== "") {
    if (!owners.has(a.owner)) owners.set(a.owner, client.owner());
    options.owner = owners.get(a.owner);
  } else if (a.parent !== "") {
    options.parent = handles.get(a.parent)!.handle;
  } else if (open.flavor === "web" && election === undefined && !a.background) {
    options.owner = enclosing?.handle.owner; // browsers have no async context
  }
  const declaration = declarationOf(client, a);
  if (open.flavor === "web") options.declaration = declaration;
  const declared = declaration === undefined ? acquireHandle : () => declaration.run(acquireHandle);
  const handle = await (enclosing === undefined ? declared() : enclosing.block.runInAsyncScope(declared));
  if (handle === undefined) return { reason: "HELD" };
  const held = { handle, election, block: openBlock(handle) };
  if (job.line !== "") handlesByTask.set(job.line, [...taskHandles, held]);
  handles.set(a.handle, held);
  forwardEvents(a.handle, handle, job);
  return undefined;
}

function openBlock(handle: node.Handle): AsyncResource {
  let block: AsyncResource | undefined;
  void handle.within(() => {
    block = new AsyncResource("block");
    return new Promise(() => undefined);
  });
  return block!;
}

function poolOf(client: web.Client, a: Acquire): node.Pool<string> {
  const { name } = a.claims[0]!;
  const key = `${a.client} ${name}`;
  if (!pools.has(key)) pools.set(key, client.pool(name, a.items));
  return pools.get(key)!;
}

function declarationOf(client: web.Client, a: Acquire): node.Declaration | undefined {
  const key = `${a.client} ${a.job}`;
  if (a.job !== "" && !declarations.has(key)) declarations.set(key, client.declare([lockOf(client, a.declared)]));
  return declarations.get(key);
}

/** Forwards a handle's events to the runner. An abort caused by a release is not reported. */
function forwardEvents(name: string, handle: node.Handle, { push }: Job): void {
  handle.addEventListener("lost", (e) => push({ kind: EventKind.LOST, handle: name, lost: e.reason }));
  handle.addEventListener("atrisk", () => push({ kind: EventKind.AT_RISK, handle: name }));
  handle.addEventListener("releaserequested", () => push({ kind: EventKind.RELEASE_REQUESTED, handle: name }));
  const { signal } = handle;
  signal.addEventListener("abort", () => {
    const reason: unknown = signal.reason;
    if (!(reason instanceof node.LostError) || !handles.has(name)) return;
    push({ kind: EventKind.ENDED, handle: name, lost: reason.lostReason });
  });
}

function lockOf(client: node.Client | web.Client, claims: readonly Claim[], reentrant = false): node.Lock {
  return client.lockAll(
    claims.map(({ name, mode, permits, take, numbered, preferSlots }) => {
      if (take > 0) return client.semaphore(name, { permits: permits || undefined, take, numbered, preferSlots });
      const lock = reentrant && "reentrantLock" in client ? client.reentrantLock(name) : client.lock(name);
      return lock.mode(parseMode(mode));
    }),
  );
}

/** Returns the named fields that are set, so that the SDK's defaults apply to the rest. */
function definedFields<T, K extends keyof T>(message: T, ...names: K[]): { [N in K]?: Exclude<T[N], undefined> } {
  const entries = names.filter((name) => message[name] !== undefined);
  return Object.fromEntries(entries.map((name) => [name, message[name]])) as never;
}

function handleState(handle: node.Handle): Init<typeof HandleSchema> {
  const { held, token, grantId, sessionId, atRisk } = handle;
  return {
    held,
    lost: handle.lostReason ?? "",
    token,
    grantId,
    sessionId,
    claims: handle.claims.map(({ name, mode, permits = 0, take = 0 }) => ({ name, mode: formatMode(mode), permits, take })),
    slots: [...handle.slots],
    item: "item" in handle ? String(handle.item) : "",
    releaseCause: handle.releaseRequest?.cause ?? "",
    releaseReason: handle.releaseRequest?.reason ?? "",
    revokeInMs: Math.floor(handle.releaseRequest?.revokeInMs ?? 0),
    remainingMs: Math.floor(handle.remainingMs),
    atRisk,
    ended: handle.signal.aborted,
  };
}

function credentialOptions(open: Open): Partial<node.NodeClientOptions> {
  const { authToken, authTokenFile, authCallbackFile, caFile, certFile, keyFile } = open;
  const callback = async (): Promise<node.AuthToken> => {
    const [token = "", expiryMs] = readFileSync(authCallbackFile, "utf8").split(" ");
    if (token === "hang") await environment.sleep(60_000);
    return { token, expiresAt: expiryMs === "0" ? undefined : new Date(Number(expiryMs)) };
  };
  return {
    authToken: authCallbackFile ? callback : authToken,
    ...(authTokenFile && { authTokenFile }),
    ...(caFile && { tls: { caFile, certFile, keyFile } }),
  };
}

/** Converts an exception into a command result. */
function errorResult(e: unknown): Result {
  if (e instanceof WorkFailure) return { reason: "FAILED", message: e.message };
  if (e instanceof StaleError) return { reason: "STALE", message: e.message };
  if (!(e instanceof node.HoldfastError)) return { reason: "not a HoldfastError", message: String(e) };
  const { reason, message, field, limit, position, unavailable } = e;
  const lost = e instanceof node.LostError ? e.lostReason : "";
  const blockers = e.blockers.map((b) => row({ ...blockerCells(b) }));
  const cycle = e.cycle.map(({ sessionId: session, claim: { name, mode } }) =>
    row({ session, name, mode: formatMode(mode) }),
  );
  const retryAfterMs = Math.round(e.retryAfterMs);
  return { reason, message, failure: { field, limit, lost, position, unavailable, blockers, cycle, retryAfterMs } };
}

/** Cancels all commands and closes all clients. Sessions not closed within 4 s are left to expire. */
export async function closeAll(): Promise<void> {
  for (const job of jobs.values()) job.controller.abort();
  const closed = Promise.allSettled([...clients.values()].map(({ client }) => client.close({ release: true })));
  await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, 4000))]);
}
