package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "modernc.org/sqlite" // Slow to compile, so it is in the build cache before the snippets need it.

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// program is a test that runs the snippets of the Go SDK's README, which replace the upper-case
// placeholders.
const program = `package readme

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
	"github.com/holdfast-dev/holdfast/sdk-go/holdfasttest"
)

func TestReadme(t *testing.T) {
	ctx, worked := t.Context(), 0
	work := func(context.Context) error { worked++; return nil }

	TESTING
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(ctx, holdfast.ReleaseLocks())
	other := c
	{
		HOLD
		{
			NEST
			if counter != 2 || err != nil {
				t.Error("counter is", counter, err)
			}
		}
		{
			uses := 0
			work := func(context.Context) error { uses++; return nil }
			CACHE
			if uses != 1000 {
				t.Error("uses of the cached lock:", uses)
			}
		}
		h, err := c.Lock("orders/42").Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		func() {
			step := 1
			LOSE
		}()
		if worked != 2 {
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
			PERMITS
		}
		if worked != 3 {
			t.Error("the work was not done under the semaphore")
		}
		{
			POOL
			if err != nil {
				t.Error(err)
			}
		}
		{
			ctx, stop := context.WithCancel(ctx)
			work := func(context.Context) error { stop(); return nil }
			GROUP
			if !errors.Is(err, context.Canceled) {
				t.Error("the member ended with", err)
			}
		}
		{
			LEAD
			if err != nil {
				t.Error(err)
			}
		}
		{
			d, err := c.AcquireDetached(ctx, c.Lock("deploy"))
			if err != nil {
				t.Fatal(err)
			}
			t.Setenv("DEPLOY_LOCK", d.Ref().String())
			UNDER
			if err != nil {
				t.Error(err)
			}
		}
		if worked != 6 {
			t.Error("the work was not done with the pool's item, as the leader and under the grant")
		}
		runs := 0
		for range 2 {
			func() {
				SCHEDULE
				runs++
			}()
		}
		if runs != 1 {
			t.Error("scheduled runs:", runs)
		}
		{
			c := other
			ERRORS
			if h != nil {
				t.Error("acquired a lock that another client holds")
			}
		}
		h.Release(ctx)
		CLOSE
	}
	err = func() error {
		ANYRPC
		if err == nil && policy == nil {
			t.Error("Call returned no response")
		}
		return err
	}()
	if err != nil {
		t.Error(err)
	}
}
`

// codeBlocks returns the matches for the README's code blocks in a language. The code is submatch 1.
func codeBlocks(t *testing.T, language string) [][]string {
	t.Helper()
	readme, err := os.ReadFile("../sdk-go/README.md")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(readme), -1)
}

func TestReadmeSnippets(t *testing.T) {
	t.Parallel()
	found := codeBlocks(t, "go")
	parts := []string{"HOLD", "NEST", "CACHE", "CLOSE", "LOSE", "FENCE", "PERMITS", "POOL", "GROUP", "LEAD", "UNDER",
		"SCHEDULE", "ERRORS", "ANYRPC", "TESTING"} // in README order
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
	built, err := filepath.Abs("../bin/holdfast")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", file)
	cmd.Env = append([]string{"HOLDFAST_BIN=" + built}, os.Environ()...) // the last value wins
	output, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(output), "blocked by: [") {
		t.Errorf("%v\n%s", err, output)
	}
}

const firstProgram = `package main

import (
	"context"
	"log"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func main() {
	ctx := context.Background()
	work := func(context.Context) error { return nil }
	HOLD
}
`

const useClone = `
go mod edit -replace github.com/holdfast-dev/holdfast/sdk-go=../holdfast/sdk-go \
            -replace github.com/holdfast-dev/holdfast/proto=../holdfast/proto
go get github.com/holdfast-dev/holdfast/sdk-go@v0.0.0
`

// The README's first example works in a new module that uses the SDK from a checkout.
func TestReadmeExampleWithCheckout(t *testing.T) {
	t.Parallel()
	clone, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	example := strings.ReplaceAll(codeBlocks(t, "go")[0][1], "http://127.0.0.1:7480", holdfasttest.Start(t).URL())
	setup := `ln -s "$CLONE" holdfast; mkdir app; cd app; go mod init example.com/app; cat > main.go`
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", setup+useClone+"go run .")
	cmd.Dir = t.TempDir()
	cmd.Env = append(cmd.Environ(), "GOWORK=off", "CLONE="+clone)
	cmd.Stdin = strings.NewReader(strings.Replace(firstProgram, "HOLD", example, 1))
	if output, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(output), "holding orders/42") {
		t.Errorf("%v\n%s", err, output)
	}
}
