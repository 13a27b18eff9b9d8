// Locks an account in PostgreSQL, and fences every access to it. Each line of input is an amount to
// deposit, and 0 reads the balance. See docs/guides/fencing.md.
import { createInterface } from "node:readline";
import { createClient } from "@holdfast/client";
import { Sql, StaleError } from "@holdfast/client/fence";
import pg from "pg";

const endpoints = (process.env.HOLDFAST_ENDPOINTS ?? "http://127.0.0.1:7480").split(",");
const resource = "accounts/7";
const guard = new Sql({ placeholder: "$" });

// A transaction needs one connection. With a pg.Pool, use pool.connect() and never pool.query().
const db = new pg.Client(process.env.DATABASE_URL);
await db.connect();
await db.query(guard.schema);

const client = createClient({ endpoints, ttlMs: 5000 });
const handle = await client.lock(resource).acquire();
console.log(`token ${handle.token}`);
for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(`balance ${await transact(handle.token, Number(line))}`);
  } catch (e) {
    if (!(e instanceof StaleError)) throw e;
    console.log("rejected: stale token");
  }
}
await client.close();
await db.end();

/** Checks the token and accesses the account in one transaction. */
async function transact(token, amount) {
  await db.query("BEGIN");
  try {
    const execute = async (statement, parameters) => (await db.query(statement, parameters)).rowCount;
    await guard.check(execute, resource, token, amount === 0 ? "read" : "write");
    if (amount !== 0) await db.query("UPDATE accounts SET balance = balance + $1 WHERE id = 7", [amount]);
    const { rows } = await db.query("SELECT balance FROM accounts WHERE id = 7");
    await db.query("COMMIT");
    return rows[0].balance;
  } catch (e) {
    await db.query("ROLLBACK");
    throw e;
  }
}
