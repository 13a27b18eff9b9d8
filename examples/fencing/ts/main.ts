// Fencing tokens: a worker pauses while it holds a lock, and the lock passes to another worker.
// When the first worker resumes, the database rejects its write because its token is stale.
//
// Run with `npm run --prefix sdk-ts example fencing`.
import { createClient } from "@holdfast/client";
import { Sql, StaleError } from "@holdfast/client/fence";
import initSqlJs, { type Database } from "sql.js";

const endpoints = (process.env["HOLDFAST_ENDPOINTS"] ?? "http://127.0.0.1:7480").split(",");
const resource = "accounts/7";
const guard = new Sql();

const db = await openDatabase();
await using workerA = createClient({ endpoints });
await using workerB = createClient({ endpoints });

// A short lease simulates a pause that lasts longer than the session TTL.
const paused = await workerA.lock(resource).acquire({ leaseMs: 300 });
console.log("worker A acquired the lock and paused");

await using handle = await workerB.lock(resource).acquire();
deposit(db, handle.token, 100);
console.log("worker B acquired the lock and deposited 100");

// Worker A resumes in the middle of its write, too late for paused.check() to help. Only
// the token check in the database can stop it.
try {
  deposit(db, paused.token, 999);
} catch (e) {
  if (!(e instanceof StaleError)) throw e;
  console.log("worker A's deposit of 999 was rejected: stale token");
}

const [row] = db.exec("SELECT balance FROM accounts WHERE id = 7");
console.log(`balance: ${row?.values[0]?.[0]}`);

/** Checks the token and updates the balance in one transaction. */
function deposit(db: Database, token: bigint, amount: number): void {
  db.run("BEGIN");
  try {
    guard.checkSync(
      (statement, parameters) => {
        db.run(statement, parameters.map(String)); // bind bigints as strings
        return db.getRowsModified();
      },
      resource,
      token,
    );
    db.run("UPDATE accounts SET balance = balance + ? WHERE id = 7", [amount]);
    db.run("COMMIT");
  } catch (e) {
    db.run("ROLLBACK");
    throw e;
  }
}

/** Creates an in-memory SQLite database with one account. */
async function openDatabase(): Promise<Database> {
  const SQL = await initSqlJs();
  const db = new SQL.Database();
  db.run(guard.schema);
  db.run("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)");
  db.run("INSERT INTO accounts VALUES (7, 0)");
  return db;
}
