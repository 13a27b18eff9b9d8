/**
 * Helpers that check fencing tokens at the protected resource.
 *
 * A paused process can resume and write after its lock has been granted to another client. Only the
 * resource can prevent that. Tokens increase with each grant, so the resource stores the highest
 * token of any access and the highest token of a write. It rejects a write below the first value
 * and a read below the second (HF-6.4).
 *
 * `Guard` stores these values in memory, `Sql` in a database table, and `compareAndSet` in a
 * key-value store. The check must be atomic with the access, or a newer holder can run between
 * them. Use one transaction, one stored value, or code with no `await` in between.
 *
 * @module
 */
import { checkOptions, checkValue, oneOf, STRING } from "./validate.js";

/** The HTTP header that carries a fencing token, in decimal. */
export const HEADER = "Holdfast-Token";

/** The kind of access to a resource. */
export type Access = "write" | "read";

const ACCESS = oneOf("write", "read");

/** Thrown when a token is rejected because the resource has seen a newer one. */
export class StaleError extends Error {
  constructor(
    readonly resource: string,
    readonly token: bigint,
    /** The highest token that the resource has seen, or 0 if unknown. */
    readonly newer = 0n,
  ) {
    super(`${resource}: token ${token} is stale${newer > 0n ? `, ${newer} was seen` : ""}`);
    this.name = "StaleError";
  }
}

/**
 * The immutable high-water mark of a resource. `seen` is the highest token of any access, and
 * `written` is the highest token of a write.
 */
export class Mark {
  constructor(
    readonly seen = 0n,
    readonly written = 0n,
  ) {}

  /** Returns the mark after an access, or undefined if the token is stale or not positive. */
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

  /**
   * Parses the output of `toString`. An empty string is the mark of an unused resource.
   *
   * @throws `TypeError` if the text is malformed.
   */
  static parse(text: string): Mark {
    if (text === "") return new Mark();
    const match = /^(\d+) (\d+)$/.exec(text);
    if (match === null) throw new TypeError(`${JSON.stringify(text)} is not a fence mark`);
    return new Mark(BigInt(match[1]!), BigInt(match[2]!));
  }
}

/** A token check, as used by the HTTP helpers. `check` throws `StaleError` to reject an access. */
export interface Checker {
  check(resource: string, token: bigint, access: Access): void | Promise<void>;
}

/** Stores marks in memory. Use it only for a resource that does not outlive this process. */
export class Guard implements Checker {
  readonly #marks = new Map<string, Mark>();

  /** Records an access, or throws `StaleError` if the token is stale. */
  check(resource: string, token: bigint, access: Access = "write"): void {
    const old = this.#marks.get(resource) ?? new Mark();
    const updated = old.admit(token, access);
    if (updated === undefined) throw new StaleError(resource, token, old.seen);
    this.#marks.set(resource, updated);
  }
}

/** A key-value store that supports compare-and-set. */
export interface Store<Version> {
  /** Returns the value and version of a key. A missing key has the value "". */
  get(key: string): Promise<{ value: string; version: Version }>;
  /** Writes the value if the key still has `version`, and returns whether it did. */
  put(key: string, value: string, version: Version): Promise<boolean>;
}

/**
 * Records an access in the mark stored under `key`, or throws `StaleError`.
 *
 * This updates only the mark, so it is not atomic with a separate write. To fence a write to the
 * same store, embed the mark in the written value and call `Mark.admit` yourself.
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
    const updated = old.admit(token, access);
    if (updated === undefined) throw new StaleError(key, token, old.seen);
    if (updated.toString() === value || (await store.put(key, updated.toString(), version))) return;
  }
}

/**
 * Executes a SQL statement and returns the number of affected rows. Pass `parameters` on as a whole, because it is
 * empty for the statements that detect autocommit mode.
 */
export type Execute<Changed> = (statement: string, parameters: [string, bigint, bigint]) => Changed;

const withoutParameters = (statement: string): Parameters<Execute<unknown>> => [statement, [] as never];

/** Interprets the upsert's row count. Any other value, such as a driver's result object, is an error. */
function admitted(resource: string, changed: unknown): boolean {
  if (changed === 1 || changed === 1n) return true;
  if (changed === 0 || changed === 0n) return false;
  throw new TypeError(`fence ${resource}: execute must return the number of affected rows, got ${String(changed)}`);
}

/** Yields the statements to execute, and receives their results or errors. */
type Steps<T> = Generator<Parameters<Execute<unknown>>, T, unknown>;

function* succeeds(statement: string): Steps<boolean> {
  try {
    yield withoutParameters(statement);
    return true;
  } catch {
    return false;
  }
}

/** Options for {@link Sql}. */
export interface SqlOptions {
  /** The table name. It is not escaped, so never use untrusted input. Default: `holdfast_fence`. */
  table?: string;
  /** The parameter style: `?` for SQLite or `$` for PostgreSQL. Default: `?`. */
  placeholder?: "?" | "$";
}

/**
 * Stores marks in a SQLite or PostgreSQL table next to the protected data. Call `check` at the
 * start of the transaction that accesses the data, so that both commit atomically. Outside a transaction,
 * it throws a `TypeError`.
 */
export class Sql {
  readonly #table: string;
  readonly #values: string;

  constructor(options: SqlOptions = {}) {
    checkOptions(options, { table: STRING, placeholder: oneOf("?", "$") });
    this.#table = options.table ?? "holdfast_fence";
    this.#values = options.placeholder === "$" ? "$1, $2, $3" : "?, ?, ?";
  }

  /** The statement that creates the table if it does not exist. */
  get schema(): string {
    return (
      `CREATE TABLE IF NOT EXISTS ${this.#table} (` +
      "resource TEXT PRIMARY KEY, seen BIGINT NOT NULL, written BIGINT NOT NULL)"
    );
  }

  /** Records an access. If it rejects with `StaleError`, roll back the transaction. */
  async check(
    execute: Execute<number | Promise<number>>,
    resource: string,
    token: bigint,
    access: Access = "write",
  ): Promise<void> {
    const steps = this.#steps(resource, token, access);
    for (let step = steps.next(); !step.done; ) {
      const { value } = step;
      step = await (async () => execute(...value))().then(steps.next.bind(steps), steps.throw.bind(steps));
    }
  }

  /** Like `check`, for synchronous database drivers. */
  checkSync(execute: Execute<number>, resource: string, token: bigint, access: Access = "write"): void {
    const steps = this.#steps(resource, token, access);
    for (let step = steps.next(); !step.done; ) {
      let changed: unknown;
      try {
        changed = execute(...step.value);
      } catch (e) {
        step = steps.throw(e);
        continue;
      }
      step = steps.next(changed);
    }
  }

  *#steps(resource: string, token: bigint, access: Access): Steps<void> {
    if (token > 0n) {
      const upsert = this.statement(access);
      yield* this.#requireTransaction(resource);
      if (admitted(resource, yield [upsert, this.parameters(resource, token, access)])) return;
    }
    throw new StaleError(resource, token);
  }

  /** Asks the database, because `execute` hides the connection. */
  *#requireTransaction(resource: string): Steps<void> {
    const message = `fence ${resource}: no transaction is open, so the check would commit before the write; begin one first`;
    try {
      yield withoutParameters("SAVEPOINT holdfast_fence"); // PostgreSQL refuses this outside a transaction
    } catch (cause) {
      if (!(yield* succeeds("SELECT 1"))) return; // execute insists on three parameters, so there is no way to ask
      throw new TypeError(`${message} (${String(cause)})`, { cause });
    }
    yield withoutParameters("RELEASE SAVEPOINT holdfast_fence");
    // SQLite refuses BEGIN only inside a transaction. PostgreSQL behind a driver that uses `?` accepts both.
    if (this.#values.startsWith("?") && (yield* succeeds("BEGIN")) && !(yield* succeeds("BEGIN"))) {
      yield withoutParameters("ROLLBACK");
      throw new TypeError(message);
    }
  }

  /**
   * Returns the upsert that `check` executes, for use with other drivers. It affects no row if the
   * token is stale. The caller must reject tokens that are not positive.
   */
  statement(access: Access = "write"): string {
    checkValue("access", access, ACCESS);
    const t = this.#table;
    const insert =
      `INSERT INTO ${t} (resource, seen, written) VALUES (${this.#values}) ` + "ON CONFLICT (resource) DO UPDATE SET ";
    if (access === "write") {
      return `${insert}seen = excluded.seen, written = excluded.written ` + `WHERE ${t}.seen <= excluded.seen`;
    }
    return (
      `${insert}seen = CASE WHEN ${t}.seen < excluded.seen THEN excluded.seen ` +
      `ELSE ${t}.seen END WHERE ${t}.written <= excluded.seen`
    );
  }

  /** Returns the parameters to bind to `statement`. */
  parameters(resource: string, token: bigint, access: Access = "write"): [string, bigint, bigint] {
    return [resource, token, access === "write" ? token : 0n];
  }
}

/** Sets the `Holdfast-Token` header of an outgoing request. */
export function setToken(headers: { set(name: string, value: string): unknown }, token: bigint): void {
  headers.set(HEADER, String(token));
}

/** Parses a `Holdfast-Token` header. Throws `TypeError` if it is missing or malformed. */
export function parseToken(text: string | null | undefined): bigint {
  if (text === null || text === undefined || !/^\d{1,19}$/.test(text) || BigInt(text) <= 0n) {
    throw new TypeError(`header ${HEADER}: ${JSON.stringify(text ?? null)} is not a token`);
  }
  return BigInt(text);
}

function accessOf(method: string | undefined): Access {
  return ["GET", "HEAD", "OPTIONS"].includes(method ?? "GET") ? "read" : "write";
}

/** Returns the error response for a missing or stale token, or undefined if the request may proceed. */
async function checkRequest(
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
 * Wraps a Fetch API handler with a token check. `resource` maps a request to the name of the
 * protected resource. GET, HEAD and OPTIONS are reads, and all other methods are writes.
 *
 * The wrapper responds with 428 Precondition Required if the token is missing, and with 412
 * Precondition Failed if it is stale.
 *
 * The check runs when the request arrives. A sender can pause in the middle of the body, so the
 * handler must check again, atomically with its write.
 */
export function guardFetch(
  guard: Checker,
  resource: (request: Request) => string,
  handler: (request: Request) => Response | Promise<Response>,
): (request: Request) => Promise<Response> {
  return async (request) => {
    const token = request.headers.get(HEADER);
    const rejection = await checkRequest(guard, resource(request), token, request.method);
    if (rejection !== undefined) return new Response(`${rejection.text}\n`, { status: rejection.status });
    return await handler(request);
  };
}

/** The part of `http.IncomingMessage` that `guardNode` uses. */
export interface NodeRequest {
  readonly method?: string | undefined;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

/** The part of `http.ServerResponse` that `guardNode` uses. */
export interface NodeResponse {
  statusCode: number;
  end(text: string): unknown;
}

/** Like {@link guardFetch}, as middleware for `node:http`, Express and compatible frameworks. */
export function guardNode<Req extends NodeRequest>(
  guard: Checker,
  resource: (request: Req) => string,
): (request: Req, response: NodeResponse, next: (e?: unknown) => void) => void {
  return (request, response, next) => {
    const header = request.headers[HEADER.toLowerCase()];
    const token = typeof header === "string" ? header : undefined;
    checkRequest(guard, resource(request), token, request.method).then((rejection) => {
      if (rejection === undefined) {
        next();
        return;
      }
      response.statusCode = rejection.status;
      response.end(`${rejection.text}\n`);
    }, next);
  };
}
