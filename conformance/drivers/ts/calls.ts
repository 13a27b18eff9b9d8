/** Translates the conformance runner's commands into SDK calls. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";

import type { DescMessage, Message, MessageInitShape } from "@bufbuild/protobuf";
import * as node from "@holdfast/client";
import { Guard, StaleError } from "@holdfast/client/fence";
import * as web from "@holdfast/client/web";

import {
  type Acquire,
  type Claim,
  type Command,
  EventKind,
  type EventSchema,
  type HandleSchema,
  type Open,
  type ResultSchema,
  WatchKind,
} from "./gen/holdfast/conformance/v1/driver_pb.js";
import { blockerCells, eventRow, leaderRow, look, modeIn, modeOut, row } from "./rows.js";

type Init<Schema extends DescMessage> = Exclude<MessageInitShape<Schema>, Message>;
type Result = Init<typeof ResultSchema>;
type Outcome = Result | undefined | Promise<Result | undefined>;
type Action = Exclude<Command["action"], { case: undefined }>;
type Call<Value> = (value: Value, job: Job) => Outcome;

const UNSUPPORTED = "UNSUPPORTED";
const EXTRAS = ["context", "context-cause", "worker", "unhandled"];
const FEATURES = ["deadline", "election", "explain", "run", "fence", "tls", ...EXTRAS];

/** The objects created by earlier commands, keyed by the names that the runner assigned. */
const clients = new Map<string, { it: node.Client; open: Open; owners: Map<string, node.Owner> }>();
const handles = new Map<string, { it: node.Handle; election: node.Election | undefined }>();
const lines = new Map<string, node.Handle[]>();
const jobs = new Map<bigint, Job>();
const guard = new Guard();
let unhandled = 0;
for (const kind of ["unhandledRejection", "uncaughtException"]) {
  process.on(kind, (e: unknown) => {
    unhandled++;
    console.error(`${kind}:`, e);
  });
}

/**
 * A queued or running command. It is registered on creation so that it can be cancelled before it
 * starts.
 */
export class Job {
  readonly stop = new AbortController();
  proceed: () => void = () => undefined;
  readonly proceeded = new Promise<void>((resolve) => (this.proceed = resolve));

  constructor(
    readonly id: bigint,
    readonly line: string,
    readonly push: (event: Init<typeof EventSchema>) => void,
  ) {
    jobs.set(id, this);
  }
}

/**
 * Executes a command. If the command names a handle, the result includes that handle's current
 * state.
 */
export async function answer({ action }: Command, job: Job): Promise<Result> {
  if (action.case === undefined) return { reason: UNSUPPORTED };
  const name = "handle" in action.value ? action.value.handle : "";
  if (name !== "" && action.case !== "acquire" && !handles.has(name)) {
    return { reason: UNSUPPORTED, message: `no handle ${name}` };
  }
  // eslint-disable-next-line @typescript-eslint/no-unsafe-enum-assignment -- the key is no enum
  const call: Call<never> = calls[action.case];
  const result = await Promise.resolve()
    .then(() => call(action.value as never, job))
    .catch(failed);
  jobs.delete(job.id);
  const handle = handles.get(name)?.it;
  return { ...result, ...(handle === undefined ? {} : { handle: show(handle) }) };
}

/** The handler for each command. Returning undefined reports success with an empty result. */
const calls: { [A in Action as A["case"]]: Call<A["value"]> } = {
  hello: () => ({
    driver: { sdk: "ts", version: "dev", flavors: ["async", "web"], features: FEATURES },
  }),
  open: (o) => {
    const { endpoints, namespace, metadata, authority, identity } = o;
    // Browsers do not accept a custom CA.
    if (authority !== "" && o.flavor === "web") return { reason: "UNSUPPORTED" };
    const tls = authority === "" ? {} : { tls: { ca: authority, cert: identity, key: identity } };
    const more = given(o, "ttlMs", "callTimeoutMs", "safetyMarginMs", "followLeader");
    const { createClient } = o.flavor === "web" ? web : node;
    clients.set(o.client, { it: createClient({ endpoints, namespace, metadata, ...more, ...tls }), open: o, owners: new Map() });
    return undefined;
  },
  close: async (c) => {
    await clients.get(c.client)!.it.close();
    return undefined;
  },
  acquire,
  release: async (r) => {
    const { it, election } = handles.get(r.handle)!;
    await (r.resign ? election!.resign() : it.release());
    return undefined;
  },
  renew: async (r, { stop: { signal } }) => {
    await handles.get(r.handle)!.it.renew({ signal });
    return undefined;
  },
  convert: async (c, { stop: { signal } }) => {
    const { it } = handles.get(c.handle)!;
    const options = { ...given(c, "waitMs", "priority"), signal };
    await (c.mode === "" ? it.drop(c.name) : it.convert(c.name, modeIn(c.mode), options));
    return undefined;
  },
  check: () => undefined,
  cancel: (c) => {
    jobs.get(c.command)?.stop.abort();
    return undefined;
  },
  look: async (l, { stop }) => ({ rows: await look(clients.get(l.client)!.it, l, stop.signal) }),
  watch: async (w, { id, push, stop: { signal } }) => {
    const { it } = clients.get(w.client)!;
    const tell = (found: Init<typeof EventSchema>["row"] & object): void =>
      push({ kind: EventKind.ROW, command: id, row: found });
    if (w.kind === WatchKind.LEADERS) {
      for await (const leader of it.election(w.name).observe({ signal })) tell(leaderRow(leader));
      return undefined;
    }
    try {
      for await (const e of it.watch(w.name, { cursor: w.cursor, signal })) tell(eventRow(e));
    } catch (e) {
      if (!node.HoldfastError.is(e, "COMPACTED")) throw e;
      tell(row({ what: "event", kind: e.reason }));
    }
    return undefined;
  },
  run: async (r, { id, push, proceeded, stop: { signal } }) => {
    const { it, open } = clients.get(r.client)!;
    let attempts = 0;
    const result = await it
      .run(async (owner) => {
        attempts++;
        for (const [i, claim] of r.claims.entries()) {
          await lockOf(it, [claim]).acquire(open.flavor === "web" ? { signal, owner } : { signal });
          if (i > 0 || attempts > 1) continue;
          push({ kind: EventKind.STEP, command: id });
          await proceeded;
        }
      })
      .then(() => ({}), failed);
    return { ...result, attempts };
  },
  proceed: (p) => {
    jobs.get(p.command)?.proceed();
    return undefined;
  },
  fence: (f) => {
    guard.check(f.resource, f.token, f.read ? "read" : "write");
    return undefined;
  },
  extra: async (x) => {
    if (x.name === "unhandled") return { rows: [row({ count: String(unhandled) })] };
    if (x.name === "context-cause") {
      const { reason, failure } = failed(handles.get(x.handle)!.it.signal.reason);
      return { rows: [row({ cause: reason ?? "", lost: failure?.lost ?? "" })] };
    }
    if (x.name !== "worker") return { reason: UNSUPPORTED };
    const { endpoints, namespace } = clients.get(x.client)!.open;
    const worker = new Worker(new URL("worker.js", import.meta.url), { workerData: { endpoints, namespace } });
    const [exit] = (await once(worker, "exit")) as [number];
    return { rows: [row({ acquired: exit === 0 })] };
  },
};

async function acquire(a: Acquire, job: Job): Promise<Result | undefined> {
  const { it, open, owners } = clients.get(a.client)!;
  const options: node.AcquireOptions = {
    ...given(a, "waitMs", "priority", "leaseMs", "maxHoldMs", "lockDelayMs"),
    ...(a.releaseOwner ? { onDeadlock: "release-owner" } : {}),
    ...(a.noReentry ? { reentrant: false } : {}),
    ...(a.metadata === "" || a.campaign ? {} : { metadata: a.metadata }),
    signal: job.stop.signal,
  };
  if (a.deadlineMs !== undefined) setTimeout(() => job.stop.abort(), a.deadlineMs);
  const election = a.campaign ? it.election(a.claims[0]!.name) : undefined;
  const take = async (): Promise<node.Handle | undefined> => {
    if (election !== undefined) return await election.campaign(a.metadata, options);
    const lock = lockOf(it, a.claims);
    return await (a.try ? lock.tryAcquire(options) : lock.acquire(options));
  };
  const mine = lines.get(job.line) ?? [];
  const enclosing = mine.findLast((h) => !h.released && h.lost === undefined);
  if (a.owner !== "") {
    if (!owners.has(a.owner)) owners.set(a.owner, it.owner());
    options.owner = owners.get(a.owner);
  } else if (a.parent !== "") {
    options.parent = handles.get(a.parent)!.it;
  } else if (open.flavor === "web" && election === undefined) {
    options.owner = enclosing?.owner; // browsers have no async context
  }
  const handle = await (enclosing === undefined ? take() : enclosing.within(take));
  if (handle === undefined) return { reason: "HELD" };
  if (job.line !== "") lines.set(job.line, [...mine, handle]);
  handles.set(a.handle, { it: handle, election });
  follow(a.handle, handle, job);
  return undefined;
}

/** Forwards a handle's events to the runner. An abort caused by a release is not reported. */
function follow(handle: string, h: node.Handle, { push }: Job): void {
  h.addEventListener("lost", (e) => push({ kind: EventKind.LOST, handle, lost: e.reason }));
  h.addEventListener("atrisk", () => push({ kind: EventKind.AT_RISK, handle }));
  const { signal } = h;
  signal.addEventListener("abort", () => {
    const reason: unknown = signal.reason;
    if (!(reason instanceof node.LostError)) return;
    push({ kind: EventKind.ENDED, handle, lost: reason.lostReason });
  });
}

function lockOf(client: node.Client, claims: readonly Claim[]): node.Lock {
  return client.lockAll(claims.map(({ name, mode }) => ({ name, mode: modeIn(mode) })));
}

/** Returns the named fields that are set, so that the SDK's defaults apply to the rest. */
function given<T, K extends keyof T>(message: T, ...names: K[]): { [N in K]?: Exclude<T[N], undefined> } {
  const found = names.filter((name) => message[name] !== undefined);
  return Object.fromEntries(found.map((name) => [name, message[name]])) as never;
}

function show(h: node.Handle): Init<typeof HandleSchema> {
  const { held, token, grantId, sessionId, atRisk } = h;
  return {
    held,
    lost: h.lostReason ?? "",
    token,
    grantId,
    sessionId,
    claims: h.claims.map(({ name, mode }) => ({ name, mode: modeOut(mode) })),
    remainingMs: Math.floor(h.remainingMs),
    atRisk,
    ended: h.signal.aborted,
  };
}

/** Converts an exception into a command result. */
function failed(e: unknown): Result {
  if (e instanceof StaleError) return { reason: "STALE", message: e.message };
  if (!(e instanceof node.HoldfastError)) return { reason: "not a HoldfastError", message: String(e) };
  const { reason, message, field, limit, position, unavailable } = e;
  const lost = e instanceof node.LostError ? e.lostReason : "";
  const blockers = e.blockers.map((b) => row({ ...blockerCells(b) }));
  const cycle = e.cycle.map(({ sessionId: session, claim: { name, mode } }) =>
    row({ session, name, mode: modeOut(mode) }),
  );
  return { reason, message, failure: { field, limit, lost, position, unavailable, blockers, cycle } };
}

/** Cancels all commands and closes all clients. Sessions not closed within 4 s are left to expire. */
export async function closeAll(): Promise<void> {
  for (const job of jobs.values()) job.stop.abort();
  const closed = Promise.allSettled([...clients.values()].map(({ it }) => it.close()));
  await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, 4000))]);
}
