// This program locks an account in PostgreSQL, and fences every access to it. Each line of input is an
// amount to deposit, and 0 reads the balance. See docs/guides/fencing.md.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

const resource = "accounts/7"

var guard = fence.SQL{Dollars: true}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	if err := guard.CreateTable(ctx, db); err != nil {
		return err
	}
	endpoints := strings.Split(cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), "http://127.0.0.1:7480"), ",")
	c, err := holdfast.New(holdfast.Endpoints(endpoints...), holdfast.WithTTL(5*time.Second))
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	h, err := c.Lock(resource).Acquire(ctx)
	if err != nil {
		return err
	}
	fmt.Println("token", h.Token())

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		amount, err := strconv.Atoi(lines.Text())
		if err != nil {
			return err
		}
		switch balance, err := transact(ctx, db, h.Token(), amount); {
		case errors.Is(err, fence.ErrStale):
			fmt.Println("rejected: stale token")
		case err != nil:
			return err
		default:
			fmt.Println("balance", balance)
		}
	}
	return lines.Err()
}

// transact checks the token and accesses the account in one transaction.
func transact(ctx context.Context, db *sql.DB, token int64, amount int) (balance int, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback() // does nothing after a commit
	access := fence.Write
	if amount == 0 {
		access = fence.Read
	}
	if err := guard.Check(ctx, tx, resource, token, access); err != nil {
		return 0, err
	}
	if amount != 0 {
		if _, err := tx.ExecContext(ctx, `UPDATE accounts SET balance = balance + $1 WHERE id = 7`, amount); err != nil {
			return 0, err
		}
	}
	if err := tx.QueryRowContext(ctx, `SELECT balance FROM accounts WHERE id = 7`).Scan(&balance); err != nil {
		return 0, err
	}
	return balance, tx.Commit()
}
