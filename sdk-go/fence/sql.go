package fence

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// SQL stores marks in the same database as the protected data, so that the check and the write can
// share a transaction:
//
//	tx, err := db.BeginTx(ctx, nil)
//	err = guard.Check(ctx, tx, "accounts/7", h.Token(), fence.Write)
//	_, err = tx.ExecContext(ctx, `UPDATE accounts SET ...`)
//	err = tx.Commit()
//
// The statements use the syntax of SQLite and PostgreSQL. The zero value is ready to use with
// SQLite.
type SQL struct {
	Table   string // default: holdfast_fence; not escaped, so never use untrusted input
	Dollars bool   // use $1-style placeholders instead of ?, as PostgreSQL requires
}

// Execer is implemented by *sql.DB, *sql.Tx and *sql.Conn.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// beginner is implemented by everything that is outside a transaction.
type beginner interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}

// CreateTable creates the table of marks if it does not exist.
func (s SQL) CreateTable(ctx context.Context, db Execer) error {
	_, err := db.ExecContext(ctx, s.Schema())
	return err
}

// Schema returns the CREATE TABLE statement, for use in a migration.
func (s SQL) Schema() string {
	return fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s (
	resource TEXT PRIMARY KEY,
	seen     BIGINT NOT NULL, -- the greatest token seen
	written  BIGINT NOT NULL  -- the greatest token seen with a write
)`, s.table())
}

// Check records an access to resource, or returns a [*StaleError] if its token is stale. Roll back
// tx on any error. Check rejects a *sql.DB, a *sql.Conn and their wrappers: they are in autocommit
// mode, and would commit the check separately from the write.
func (s SQL) Check(ctx context.Context, tx Execer, resource string, token int64, access Access) error {
	if _, autocommit := tx.(beginner); autocommit {
		return fmt.Errorf("fence %s: a %T is in autocommit mode; pass the transaction that performs the write", resource, tx)
	}
	if token <= 0 {
		return &StaleError{Resource: resource, Token: token}
	}
	query, written := s.Statement(access), int64(0)
	if access == Write {
		written = token
	}
	result, err := tx.ExecContext(ctx, query, resource, token, written)
	if err != nil {
		return fmt.Errorf("fence %s: %w", resource, err)
	}
	rows, err := result.RowsAffected()
	if err != nil {
		return fmt.Errorf("fence %s: %w", resource, err)
	}
	if rows == 0 {
		return &StaleError{Resource: resource, Token: token}
	}
	return nil
}

// Statement returns the upsert that Check executes. It affects no row if the token is stale. Its
// parameters are the resource, the token, and either the token again (for a write) or 0 (for a
// read).
func (s SQL) Statement(access Access) string {
	t := s.table()
	insert := fmt.Sprintf("INSERT INTO %s (resource, seen, written) VALUES (%s) ON CONFLICT (resource) ",
		t, s.values())
	if access == Write {
		return insert + fmt.Sprintf(
			"DO UPDATE SET seen = excluded.seen, written = excluded.written WHERE %s.seen <= excluded.seen", t)
	}
	return insert + fmt.Sprintf("DO UPDATE SET seen = CASE WHEN %[1]s.seen < excluded.seen "+
		"THEN excluded.seen ELSE %[1]s.seen END WHERE %[1]s.written <= excluded.seen", t)
}

func (s SQL) table() string {
	if s.Table == "" {
		return "holdfast_fence"
	}
	return s.Table
}

func (s SQL) values() string {
	if s.Dollars {
		return "$1, $2, $3"
	}
	return strings.Repeat("?, ", 2) + "?"
}
