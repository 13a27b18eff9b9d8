package rpc

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// HF-8.5
func TestDeadlockReportOutlivesItsSessions(t *testing.T) {
	node := &tableNode{table: locktable.New(), onView: func() {}}
	config := testConfig(node)
	config.History = history.Open(history.Config{
		Dir: t.TempDir(), NodeID: "n1", Cipher: encryption.None, MaxBytes: 1 << 30, MaxAge: time.Hour, Logger: slog.New(slog.DiscardHandler),
	})
	defer config.History.Close()
	s, start := adminService{New(config)}, time.Now()
	apply := func(commands ...lockcmd.Command) { // one entry per second
		index := node.table.Index() + 1
		effects := node.table.Apply(lockcmd.Batch{Index: index, Version: 1, Stamp: int64(index) * 1000, Commands: commands})
		config.History.Applied(&journal.Entry{Appended: start.Add(time.Duration(index) * time.Second), Commands: commands, Effects: effects})
	}
	apply(openSessionCommand("first"), openSessionCommand("second"))
	sessions, _ := view.SessionsOf(node.table, "", lockcmd.DefaultNamespace, 0, 2)
	for i, name := range []string{"a", "b", "b", "a"} {
		apply(&lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: sessions[i%2].ID, Request: uint64(i + 1)}, Owner: "o", WaitLimit: 60_000,
			Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
		})
	}
	want := fmt.Sprint(sessions[0].Metadata, sessions[1].Metadata, sessions[1].Metadata)
	for _, wantKnown := range []bool{true, false} {
		d := mustRead(s.ListDeadlocks(t.Context(), &v1.ListDeadlocksRequest{Stale: true})).GetDeadlocks()[0]
		steps := d.GetCycle().GetSteps()
		got := fmt.Sprint(steps[0].GetSessionMetadata(), steps[1].GetSessionMetadata(), d.GetVictim().GetSessionMetadata())
		if _, _, known := view.SessionClient(node.table, sessions[0].ID); got != want || known != wantKnown {
			t.Errorf("got %q while the session is known: %t, want %q and %t", got, known, want, wantKnown)
		}
		for range 15 * 60 {
			apply()
		}
	}
}
