/**
 * Fencing tokens, checked at the resource that a lock protects.
 *
 * No lock service can keep a program that was paused from waking up and writing after its lock was
 * given to somebody else. The resource can: every grant has a token greater than that of every earlier
 * grant, the client sends it along, and the resource refuses what is too old. The rule is always the
 * same (HF-6.4): a resource keeps the greatest token it has seen, and the greatest it has seen with a
 * write; it refuses a write below the first and a read below the second.
 *
 * `Guard` keeps the two numbers in memory, `Sql` in a table beside the data, and `compareAndSet` in any
 * store that can replace a value only if nobody else did. The check and the access must be one step: in
 * one transaction, without an `await` between them, or in one value. Else a later holder may come between.
 *
 * @module
 */
import { checkOptions, checkValue, oneOf, STRING } from "./validate.js";

/** Carries the token of the lock under which a request is made, in decimal. */
export const HEADER = "Holdfast-Token";

/** What is done to the resource. */
export type Access = "write" | "read";

const ACCESS = oneOf("write", "read");

/** The token is too old: the lock has been granted again since. */
export class StaleError extends Error {
  constructor(
    readonly resource: string,
    readonly token: bigint,
    /** The greater token that was seen; 0 if that is not known. */
    readonly newer = 0n,
  ) {
    super(`${resource}: token ${token} is stale${newer > 0n ? `, ${newer} was seen` : ""}`);
    this.name = "StaleError";
  }
}

/** What a resource keeps: the greatest token seen, and the greatest seen with a write. */
export class Mark {
  constructor(
    readonly seen = 0n,
    readonly written = 0n,
  ) {}

  /** The mark after an access, or undefined if it is refused. A token that is not positive is none. */
  admit(token: bigint, access: Access = "write"): Mark | undefined {
    checkValue("access", access, ACCESS);
    if (token <= 0n) return undefined;
    if (access === "write") return token >= this.seen ? new Mark(token, token) : undefined;
    if (token < this.written) return undefined;
    return new Mark(token > this.seen ? token : this.seen, this.written);
  }

  toString(): string {
    return `${this.seen} ${this.written}`;
  }

  /** Read what `toString` wrote; an empty text is the mark of a resource that nobody has used. */
  static parse(text: string): Mark {
    if (text === "") return new Mark();
    const found = /^(\d+) (\d+)$/.exec(text);
    if (found === null) throw new TypeError(`${JSON.stringify(text)} is not a fence mark`);
    return new Mark(BigInt(found[1]!), BigInt(found[2]!));
  }
}

/** Admits an access, or throws a `StaleError`. */
export interface Checker {
  check(resource: string, token: bigint, access: Access): void | Promise<void>;
}

/** Keeps marks in memory, for a resource that lives in this process and no longer than it. */
export class Guard implements Checker {
  readonly #marks = new Map<string, Mark>();

  /** Admit an access, or throw a `StaleError`. */
  check(resource: string, token: bigint, access: Access = "write"): void {
    const old = this.#marks.get(resource) ?? new Mark();
    const now = old.admit(token, access);
    if (now === undefined) throw new StaleError(resource, token, old.seen);
    this.#marks.set(resource, now);
  }
}

/** A key-value store that replaces a value only if it is still the one that was read. */
export interface Store<Version> {
  /** The value of a key and its version; a key that is not there has the value "". */
  get(key: string): Promise<{ value: string; version: Version }>;
  /** Replace the value if the version is still the present one, and say whether it was. */
  put(key: string, value: string, version: Version): Promise<boolean>;
}

/**
 * Admit an access by a mark that is kept under a key of a store, or throw a `StaleError`.
 *
 * It changes only the mark, so whoever pauses between it and a write elsewhere can still be overtaken. To
 * fence a write in that store, keep the mark inside the value that is written and apply `Mark.admit`
 * yourself, so that the check and the write are one.
 */
export async function compareAndSet<Version>(
  store: Store<Version>,
  key: string,
  token: bigint,
  access: Access = "write",
): Promise<void> {
  for (;;) {
    const { value, version } = await store.get(key);
    const old = Mark.parse(value);
    const now = old.admit(token, access);
    if (now === undefined) throw new StaleError(key, token, old.seen);
    if (now.toString() === value || (await store.put(key, now.toString(), version))) return;
  }
}

/** Runs a statement and returns how many rows it changed. */
export type Execute<Changed> = (statement: string, parameters: [string, bigint, bigint]) => Changed;

/** Whether the upsert has changed its row. What is no count, such as a driver's whole result, admits nobody. */
function admitted(resource: string, changed: unknown): boolean {
  if (changed === 1 || changed === 1n) return true;
  if (changed === 0 || changed === 0n) return false;
  throw new TypeError(`fence ${resource}: execute must return how many rows it changed, not ${String(changed)}`);
}

/** How a table of marks is called. */
export interface SqlOptions {
  /** A name from your code, never from a user. Default: `holdfast_fence`. */
  table?: string;
  /** `?` (SQLite), or `$` for `$1, $2, $3` (PostgreSQL). Default: `?`. */
  placeholder?: "?" | "$";
}

/**
 * Keeps marks in a table of the database that holds the data, so that the check and the write are one
 * transaction: check first, with the transaction that then writes, and commit both.
 *
 * The statements are for SQLite and PostgreSQL.
 */
export class Sql {
  readonly #table: string;
  readonly #values: string;

  constructor(options: SqlOptions = {}) {
    checkOptions(options, { table: STRING, placeholder: oneOf("?", "$") });
    this.#table = options.table ?? "holdfast_fence";
    this.#values = options.placeholder === "$" ? "$1, $2, $3" : "?, ?, ?";
  }

  /** The statement that makes the table if it is not there. */
  get schema(): string {
    return (
      `CREATE TABLE IF NOT EXISTS ${this.#table} (` +
      "resource TEXT PRIMARY KEY, seen BIGINT NOT NULL, written BIGINT NOT NULL)"
    );
  }

  /** Admit an access, or throw a `StaleError`: roll back then. */
  async check(
    execute: Execute<number | Promise<number>>,
    resource: string,
    token: bigint,
    access: Access = "write",
  ): Promise<void> {
    if (token > 0n) {
      const changed = await execute(this.statement(access), this.parameters(resource, token, access));
      if (admitted(resource, changed)) return;
    }
    throw new StaleError(resource, token);
  }

  /** The same for drivers that do not wait. */
  checkSync(
    execute: Execute<number>,
    resource: string,
    token: bigint,
    access: Access = "write",
  ): void {
    if (token > 0n) {
      const changed = execute(this.statement(access), this.parameters(resource, token, access));
      if (admitted(resource, changed)) return;
    }
    throw new StaleError(resource, token);
  }

  /**
   * The upsert that applies the rule, for drivers of another kind. It changes no row if the access is
   * refused. A token that is not positive must not get this far.
   */
  statement(access: Access = "write"): string {
    checkValue("access", access, ACCESS);
    const t = this.#table;
    const insert =
      `INSERT INTO ${t} (resource, seen, written) VALUES (${this.#values}) ` +
      "ON CONFLICT (resource) DO UPDATE SET ";
    if (access === "write") {
      return (
        `${insert}seen = excluded.seen, written = excluded.written ` +
        `WHERE ${t}.seen <= excluded.seen`
      );
    }
    return (
      `${insert}seen = CASE WHEN ${t}.seen < excluded.seen THEN excluded.seen ` +
      `ELSE ${t}.seen END WHERE ${t}.written <= excluded.seen`
    );
  }

  /** The parameters of `statement`. */
  parameters(resource: string, token: bigint, access: Access = "write"): [string, bigint, bigint] {
    return [resource, token, access === "write" ? token : 0n];
  }
}

/** Put a token into the headers of a request. */
export function setToken(headers: { set(name: string, value: string): unknown }, token: bigint): void {
  headers.set(HEADER, String(token));
}

/** Read the token of a request; throws a `TypeError` if there is none. */
export function parseToken(text: string | null | undefined): bigint {
  if (text === null || text === undefined || !/^\d{1,19}$/.test(text) || BigInt(text) <= 0n) {
    throw new TypeError(`header ${HEADER}: ${JSON.stringify(text ?? null)} is not a token`);
  }
  return BigInt(text);
}

/** Whether a method reads or writes. */
function accessOf(method: string | undefined): Access {
  return ["GET", "HEAD", "OPTIONS"].includes(method ?? "GET") ? "read" : "write";
}

/** The refusal of a request: 428 without a token, 412 with a stale one; undefined if it may pass. */
async function refused(
  guard: Checker,
  resource: string,
  token: string | null | undefined,
  method: string | undefined,
): Promise<{ status: number; text: string } | undefined> {
  let parsed: bigint;
  try {
    parsed = parseToken(token);
  } catch (e) {
    return { status: 428, text: (e as Error).message };
  }
  try {
    await guard.check(resource, parsed, accessOf(method));
  } catch (e) {
    if (e instanceof StaleError) return { status: 412, text: e.message };
    throw e;
  }
  return undefined;
}

/**
 * Let requests through to a handler of fetch's kind whose token is not stale. GET, HEAD and OPTIONS are
 * reads, everything else writes. It answers 428 Precondition Required without a token and 412
 * Precondition Failed with a stale one. `resource` names what a request is about.
 *
 * It checks when a request begins. One whose sender pauses amid its body may be overtaken by the next
 * holder's: so the handler must check once more, in one step with its write.
 */
export function guardFetch(
  guard: Checker,
  resource: (request: Request) => string,
  handler: (request: Request) => Response | Promise<Response>,
): (request: Request) => Promise<Response> {
  return async (request) => {
    const token = request.headers.get(HEADER);
    const no = await refused(guard, resource(request), token, request.method);
    if (no !== undefined) return new Response(`${no.text}\n`, { status: no.status });
    return await handler(request);
  };
}

/** What `guardNode` needs of a request of `node:http`. */
export interface NodeRequest {
  readonly method?: string | undefined;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

/** What `guardNode` needs of a response of `node:http`. */
export interface NodeResponse {
  statusCode: number;
  end(text: string): unknown;
}

/** The same as middleware of `node:http`, Express and their like. */
export function guardNode<Req extends NodeRequest>(
  guard: Checker,
  resource: (request: Req) => string,
): (request: Req, response: NodeResponse, next: (e?: unknown) => void) => void {
  return (request, response, next) => {
    const header = request.headers[HEADER.toLowerCase()];
    const token = typeof header === "string" ? header : undefined;
    refused(guard, resource(request), token, request.method).then((no) => {
      if (no === undefined) {
        next();
        return;
      }
      response.statusCode = no.status;
      response.end(`${no.text}\n`);
    }, next);
  };
}
