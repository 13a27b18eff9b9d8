package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func TestLeadsAgainAfterLosingSession(t *testing.T) {
	url := holdfasttest.Start(t).URL()
	c, err := holdfast.New(holdfast.Endpoints(url))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(run(ctx, []string{url}, w)) }()
	out, election := bufio.NewReader(r), c.Election("jobs/scheduler")

	var first, second int64
	if _, err := fmt.Fscanf(out, "leading with token %d\n", &first); err != nil {
		t.Fatal(err)
	}
	leader, _, err := election.Leader(ctx)
	if err != nil || leader.Token != first || leader.Value == "" {
		t.Fatalf("Leader = %+v, %v; want token %d and a value", leader, err, first)
	}
	if err := c.Admin().RevokeSession(ctx, leader.SessionID, "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fscanf(out, "stopped\nleading with token %d\n", &second); err != nil || second <= first {
		t.Fatalf("second token = %d, %v; want more than %d", second, err, first)
	}
	cancel()
	if rest, err := io.ReadAll(out); string(rest) != "stopped\n" || !errors.Is(err, context.Canceled) {
		t.Errorf("run printed %q and returned %v, want it to stop with context.Canceled", rest, err)
	}
}
