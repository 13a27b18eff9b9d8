package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// program lives through the README of the Go SDK; the words in capitals are its snippets.
const program = `package readme

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func TestReadme(t *testing.T) {
	ctx, worked := t.Context(), 0
	work := func(context.Context) error { worked++; return nil }

	TESTING
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(ctx)
	other := c
	{
		HOLD
		func() {
			step := 1
			LOSE
		}()
		if worked != 1 {
			t.Error("the work was not done")
		}
		db, err := sql.Open("sqlite", t.TempDir()+"/accounts.db")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if err := (fence.SQL{}).CreateTable(ctx, db); err != nil {
			t.Fatal(err)
		}
		if _, err := db.ExecContext(ctx, "CREATE TABLE accounts (id INTEGER, balance INTEGER)"); err != nil {
			t.Fatal(err)
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback()
		{
			FENCE
		}
		{
			c := other
			ERRORS
			if h != nil {
				t.Error("somebody else holds this lock")
			}
		}
	}
}
`

func TestSnippetsOfTheSDKsReadme(t *testing.T) {
	readme, err := os.ReadFile("../sdk-go/README.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(readme), -1)
	parts := []string{"HOLD", "LOSE", "FENCE", "ERRORS", "TESTING"} // in the order of the page
	if len(found) != len(parts) {
		t.Fatalf("%d snippets instead of %d", len(found), len(parts))
	}
	text := program
	for i, part := range parts {
		text = strings.Replace(text, part, found[i][1], 1)
	}
	text = strings.ReplaceAll(text, `"http://127.0.0.1:7480"`, "srv.URL()")
	text = strings.ReplaceAll(text, "5*time.Second", "50*time.Millisecond")
	file := filepath.Join(t.TempDir(), "readme_test.go")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	said, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", file).CombinedOutput()
	if err != nil || !strings.Contains(string(said), "in the way: [") {
		t.Errorf("%v\n%s", err, said)
	}
}
