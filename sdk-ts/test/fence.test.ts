/** The fencing rule, for each kind of storage and for the HTTP helpers. */
import assert from "node:assert/strict";
import { createServer, type IncomingMessage } from "node:http";
import { describe, test } from "node:test";

import initSqlJs from "sql.js";

import {
  type Access,
  compareAndSet,
  Guard,
  guardFetch,
  guardNode,
  HEADER,
  Mark,
  parseToken,
  setToken,
  Sql,
  StaleError,
} from "../src/fence.js";

/** Far above 2^53, to catch any conversion of a token to `number`. */
const BASE = 5n << 58n;
const SCENARIO: [bigint, Access, boolean][] = [
  [BASE + 1n, "write", true],
  [BASE + 1n, "write", true],
  [BASE + 3n, "read", true],
  [BASE + 2n, "write", false], // older than the latest read
  [BASE + 2n, "read", true], // not older than the latest write
  [BASE + 3n, "write", true],
  [BASE + 2n, "read", false],
  [BASE + 4n, "write", true],
  [0n, "read", false],
  [-1n, "write", false],
];

type Check = (token: bigint, access: Access) => void | Promise<void>;

async function runScenario(check: Check): Promise<void> {
  for (const [token, access, admitted] of SCENARIO) {
    const description = `${access} with ${token - BASE}`;
    if (admitted) await check(token, access);
    else await assert.rejects(async () => check(token, access), StaleError, description);
  }
}

describe("HF-6.4", () => {
  test("Guard rejects stale tokens", async () => {
    const guard = new Guard();
    await runScenario((token, access) => guard.check("r", token, access));
    guard.check("another", 1n);
  });

  test("compareAndSet rejects stale tokens and retries conflicts", async () => {
    const values = new Map<string, { value: string; version: number }>();
    let races = 0;
    const store = {
      get: (key: string) => Promise.resolve(values.get(key) ?? { value: "", version: 0 }),
      put: (key: string, value: string, version: number) => {
        if (races++ % 2 === 0) return Promise.resolve(false);
        values.set(key, { value, version: version + 1 });
        return Promise.resolve(true);
      },
    };
    await runScenario((token, access) => compareAndSet(store, "r", token, access));
  });

  test("HF-11.4: Sql rejects stale tokens, and a connection in autocommit mode", async () => {
    const SQL = await initSqlJs();
    for (const sync of [true, false]) {
      const db = new SQL.Database();
      const guard = new Sql({ table: "marks" });
      db.run(guard.schema);
      db.run(guard.schema);
      const execute = (statement: string, parameters: [string, bigint, bigint]): number => {
        db.run(statement, parameters as never); // sql.js accepts bigint, but its typings do not
        return db.getRowsModified();
      };
      const check = async (token: bigint, access?: Access): Promise<void> =>
        sync
          ? guard.checkSync(execute, "r", token, access)
          : await guard.check((s, p) => Promise.resolve(execute(s, p)), "r", token, access);
      await assert.rejects(check(BASE + 9n), { name: "TypeError", message: /no transaction is open/ });
      db.run("BEGIN");
      await runScenario(check);
      const bindThree = (statement: string, [name, seen, written]: [string, bigint, bigint]): number =>
        execute(statement, [name, seen, written]);
      assert.throws(() => guard.checkSync(bindThree, "r", BASE), StaleError);
      db.run("COMMIT");
      const [rows] = db.exec("SELECT CAST(seen AS TEXT), typeof(seen) FROM marks");
      assert.deepEqual(rows?.values, [[String(BASE + 4n), "integer"]]);
    }
    assert.match(new Sql({ placeholder: "$" }).statement("read"), /VALUES \(\$1, \$2, \$3\)/);
  });

  test("Sql rejects a result that is not a row count", async () => {
    await assert.rejects(
      new Sql().check(() => ({ rowCount: 0 }) as never, "r", 1n),
      TypeError,
    );
    assert.throws(() => new Sql().checkSync(() => Promise.resolve(0) as never, "r", 1n), TypeError);
    assert.throws(() => new Sql().checkSync(() => 0n as never, "r", 1n), StaleError);
  });

  test("Mark round-trips through a string", () => {
    assert.equal(Mark.parse(new Mark(7n, 5n).toString()).seen, 7n);
    assert.throws(() => Mark.parse("7"), TypeError);
  });
});

describe("HTTP", () => {
  const request = (method: string, token?: bigint): Request => {
    const headers = new Headers();
    if (token !== undefined) setToken(headers, token);
    return new Request("http://resource/x", { method, headers });
  };

  test("guardFetch rejects missing and stale tokens", async () => {
    const handler = guardFetch(
      new Guard(),
      (r) => new URL(r.url).pathname,
      () => new Response("in"),
    );
    assert.equal((await handler(request("PUT"))).status, 428);
    assert.equal((await handler(request("PUT", 5n))).status, 200);
    assert.equal((await handler(request("PUT", 4n))).status, 412);
    assert.equal((await handler(request("GET", 5n))).status, 200);
  });

  test("guardNode rejects malformed and stale tokens", async () => {
    const middleware = guardNode(new Guard(), (r: IncomingMessage) => r.url ?? "");
    const server = createServer((req, res) => {
      middleware(req, res, (e) => res.end(e === undefined ? "in" : "broken"));
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { port } = server.address() as { port: number };
    const put = async (token: string): Promise<number> => {
      const headers = { [HEADER]: token };
      const r = await fetch(`http://127.0.0.1:${port}/x`, { method: "PUT", headers });
      await r.text();
      return r.status;
    };
    assert.deepEqual([await put("x"), await put("5"), await put("4")], [428, 200, 412]);
    server.close();
    server.closeAllConnections();
  });

  test("parseToken accepts only positive decimal integers", () => {
    assert.equal(parseToken("9007199254740993"), 9007199254740993n);
    for (const bad of [null, undefined, "", "0", "-1", "1.5", "1e3", " 1", "0x10"]) {
      assert.throws(() => parseToken(bad), TypeError);
    }
  });
});
