// Fencing shows how a fencing token protects a SQL database. A worker pauses, loses its lock to
// another worker and then tries to write. The database rejects the write.
//
// It connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:
//
//	go run ./fencing/go
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	_ "modernc.org/sqlite"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

const resource = "accounts/7"

func main() {
	endpoints := cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "http://127.0.0.1:7480")
	if err := run(context.Background(), strings.Split(endpoints, ","), os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, endpoints []string, out io.Writer) error {
	db, cleanup, err := openDatabase(ctx)
	if err != nil {
		return err
	}
	defer cleanup()

	workerA, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return err
	}
	defer workerA.Close(ctx)
	workerB, err := holdfast.New(holdfast.Endpoints(endpoints...))
	if err != nil {
		return err
	}
	defer workerB.Close(ctx)

	// The short lease simulates a pause that is longer than the session TTL.
	paused, err := workerA.Lock(resource).Acquire(ctx, holdfast.WithLease(300*time.Millisecond))
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "worker A acquired the lock and paused")

	h, err := workerB.Lock(resource).Acquire(ctx)
	if err != nil {
		return err
	}
	defer h.Release(ctx)
	if err := deposit(ctx, db, h.Token(), 100); err != nil {
		return err
	}
	fmt.Fprintln(out, "worker B acquired the lock and deposited 100")

	// Worker A resumes in the middle of its write, too late to call Check. Only the token
	// can stop it now.
	err = deposit(ctx, db, paused.Token(), 999)
	if !errors.Is(err, fence.ErrStale) {
		return fmt.Errorf("the stale write was not rejected: %w", err)
	}
	fmt.Fprintln(out, "worker A's deposit of 999 was rejected: stale token")

	balance := 0
	if err := db.QueryRowContext(ctx, `SELECT balance FROM accounts WHERE id = 7`).Scan(&balance); err != nil {
		return err
	}
	fmt.Fprintf(out, "balance: %d\n", balance)
	return nil
}

// deposit checks the token and writes in one transaction.
func deposit(ctx context.Context, db *sql.DB, token int64, amount int) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after a commit
	if err := (fence.SQL{}).Check(ctx, tx, resource, token, fence.Write); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx,
		`UPDATE accounts SET balance = balance + ? WHERE id = 7`, amount); err != nil {
		return err
	}
	return tx.Commit()
}

// openDatabase creates a SQLite database in a temporary directory.
func openDatabase(ctx context.Context) (db *sql.DB, cleanup func(), err error) {
	dir, err := os.MkdirTemp("", "holdfast-fencing-")
	if err != nil {
		return nil, nil, err
	}
	db, err = sql.Open("sqlite", filepath.Join(dir, "bank.db"))
	if err != nil {
		return nil, nil, err
	}
	cleanup = func() {
		db.Close()
		os.RemoveAll(dir)
	}
	if err := (fence.SQL{}).CreateTable(ctx, db); err != nil {
		cleanup()
		return nil, nil, err
	}
	_, err = db.ExecContext(ctx, `
		CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
		INSERT INTO accounts VALUES (7, 0);`)
	if err != nil {
		cleanup()
		return nil, nil, err
	}
	return db, cleanup, nil
}
