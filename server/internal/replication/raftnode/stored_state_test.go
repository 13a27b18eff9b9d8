package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// HF-23.7: a start must not turn an emptied database into a new one, from which a recovery would lose entries.
func TestEmptiedDatabaseCountsAsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withSnapshot, _ := stoppedNodeWithSnapshot(t)
		for name, m := range map[string]*testNode{"with a snapshot": withSnapshot, "without one": stoppedNode(t)} {
			m.mustStart(false)
			m.mustClose() // empties the WAL, whose entries would reveal the loss
			if err := os.Truncate(filepath.Join(m.path, datadir.DatabaseFile), 0); err != nil {
				t.Fatal(err)
			}
			startErr := m.start(false)
			_, readErr := ReadState(t.Context(), m.path, encryption.KeySource{}, 0)
			logErr := ReadLog(t.Context(), m.path, encryption.KeySource{}, func(LogRecord) error { return nil })
			for what, err := range map[string]error{"start": startErr, "ReadState": readErr, "ReadLog": logErr} {
				if !strings.Contains(fmt.Sprint(err), "log (raft.db)") {
					t.Errorf("%s: %s returned %v, want a missing log", name, what, err)
				}
			}
		}
	})
}

// HF-23.7: entries are replayed only if they continue the snapshot.
func TestReplayChecksContinuity(t *testing.T) {
	corrupt := errors.New("checksum mismatch")
	for _, c := range []struct {
		record    LogRecord
		wantIndex uint64
		wantErr   string
	}{
		{LogRecord{Index: 9, Err: corrupt}, 10, "<nil>"},
		{LogRecord{Index: 10, Term: 3}, 10, "<nil>"},
		{LogRecord{Index: 10, Term: 2}, 10, errStaleLog.Error()},
		{LogRecord{Index: 11, Term: 4}, 11, "<nil>"},
		{LogRecord{Index: 11, Err: corrupt}, 10, "log entry 11: checksum mismatch"},
		{LogRecord{Index: 13, Term: 3}, 10, "log entries 11 to 12 are missing"},
	} {
		s := StoredState{Index: 10, Term: 3}
		if err := s.replay(c.record, 0); fmt.Sprint(err) != c.wantErr || s.Index != c.wantIndex {
			t.Errorf("%+v: got index %d and %v, want %d and %s", c.record, s.Index, err, c.wantIndex, c.wantErr)
		}
	}
}

// HF-23.8: discarded entries may be corrupt, but the entries before them must be complete.
func TestReplayStopsBeforeIndex(t *testing.T) {
	s := StoredState{Index: 10, Term: 3}
	if err := s.replay(LogRecord{Index: 12, Term: 3}, 12); fmt.Sprint(err) != "log entries 11 to 11 are missing" {
		t.Errorf("got %v, want a gap", err)
	}
	for _, r := range []LogRecord{{Index: 11, Term: 3}, {Index: 12, Err: errors.New("checksum mismatch")}, {Index: 13, Term: 4, Members: []string{"n2"}}} {
		if err := s.replay(r, 12); err != nil {
			t.Fatal(err)
		}
	}
	if s.Index != 11 || s.Term != 3 || len(s.Discarded) != 2 || len(s.Members) != 1 {
		t.Errorf("got %+v, want index 11 of term 3, two discarded entries and the last members", s)
	}
}
