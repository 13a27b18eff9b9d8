package recovery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// discard describes an entry that follows newSource, in which session 1 has a TTL of a minute.
func discard(commands ...lockcmd.Command) *Discarded {
	return describeDiscarded(newSource(1).Table, []raftnode.LogRecord{{Index: 8, Entry: &logcodec.Entry{Commands: commands}}})
}

// HF-23.8
func TestGraceCoversDiscardedGrants(t *testing.T) {
	known, unknown := lockcmd.Caller{Session: 1}, lockcmd.Caller{Session: 2}
	for name, c := range map[string]struct {
		commands []lockcmd.Command
		want     time.Duration // 0 if the operator must choose
	}{
		"no grant":           {[]lockcmd.Command{&lockcmd.Release{Caller: known}, &lockcmd.OpenSession{TTL: 3_600_000}}, DefaultGrace},
		"existing session":   {[]lockcmd.Command{&lockcmd.Acquire{Caller: known, WaitLimit: 5000}}, 2 * time.Minute},
		"conversion":         {[]lockcmd.Command{&lockcmd.Convert{Caller: known}}, 2 * time.Minute},
		"discarded session":  {[]lockcmd.Command{&lockcmd.OpenSession{TTL: 120_000}, &lockcmd.Acquire{Caller: unknown}}, 3 * time.Minute},
		"implicit session":   {[]lockcmd.Command{&lockcmd.Acquire{TTL: 180_000, WaitLimit: 5000}}, 4 * time.Minute},
		"holder that waits":  {[]lockcmd.Command{&lockcmd.Acquire{TTL: 60_000}, &lockcmd.Convert{Caller: unknown, WaitLimit: 60_000}}, 3 * time.Minute},
		"TTL of a whole day": {[]lockcmd.Command{&lockcmd.Acquire{TTL: 86_400_000}}, 0},
	} {
		got, err := discard(c.commands...).DefaultGrace()
		if (err != nil) != (c.want == 0) || err == nil && got != c.want {
			t.Errorf("%s: got %v and error %v, want %v", name, got, err, c.want)
		}
	}
}

// HF-23.8
func TestDiscardedChangesAreReported(t *testing.T) {
	if err := discard(&lockcmd.Acquire{}, &lockcmd.RevokeGrant{}, &lockcmd.SetLimits{}).CheckChanges(); err != nil {
		t.Errorf("got %v for commands that leave nothing behind", err)
	}
	for _, c := range []lockcmd.Command{
		&lockcmd.SetPolicy{}, &lockcmd.RevokeToken{}, &lockcmd.Freeze{}, &lockcmd.SetPlacement{}, &lockcmd.UpdateDirectory{}, &lockcmd.SyncTokens{},
	} {
		if err := discard(&lockcmd.Acquire{}, c).CheckChanges(); !strings.HasSuffix(fmt.Sprint(err), "changes: 1 "+c.Kind()) {
			t.Errorf("got %v, want an error that names %s", err, c.Kind())
		}
	}
	corrupt := describeDiscarded(locktable.New(), []raftnode.LogRecord{{Index: 8, Err: errors.New("checksum mismatch")}})
	if err := corrupt.CheckChanges(); !strings.Contains(fmt.Sprint(err), "unreadable") {
		t.Errorf("got %v, want an error about the unreadable entry", err)
	}
}

// HF-23.8: otherwise the same --before-index would be valid again, and discard entries of the new epoch.
func TestDiscardedIndexesAreNotReused(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		src, opts := newSource(1), Options{Dir: memdir.New(t)}
		src.Discarded = &Discarded{First: 9, Last: 12} // entry 8 had no commands
		mustRun(t, src, opts)
		if _, _, err := ReadDir(t.Context(), opts.Dir, opts.Key, 9); !strings.Contains(fmt.Sprint(err), "covers the entries up to 13") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}
