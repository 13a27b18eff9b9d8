package logstore

import (
	"bytes"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/internal/storetest"
)

// A crash between Raft's two writes must not pair the new term with the old candidate.
func TestInterruptedVoteKeepsPreviousVote(t *testing.T) {
	s := openStores(t, memdir.New(t))
	vote := func(term uint64, candidate string) {
		t.Helper()
		if err := s.stable.SetUint64([]byte(raftLastVoteTerm), term); err != nil {
			t.Fatal(err)
		}
		if err := s.stable.Set([]byte(raftLastVoteCand), []byte(candidate)); err != nil {
			t.Fatal(err)
		}
	}
	check := func(term uint64, candidate string) {
		t.Helper()
		gotTerm, err := s.stable.GetUint64([]byte(raftLastVoteTerm))
		gotCand, err2 := s.stable.Get([]byte(raftLastVoteCand))
		if err != nil || err2 != nil || gotTerm != term || string(gotCand) != candidate {
			t.Errorf("vote of term %d for %q (%v, %v), want %d for %q", gotTerm, gotCand, err, err2, term, candidate)
		}
	}
	vote(4, "a")
	check(4, "a")
	if err := s.stable.SetUint64([]byte(raftLastVoteTerm), 5); err != nil {
		t.Fatal(err)
	}
	check(4, "a") // the new term is not visible without its candidate
	s = s.reopen(t)
	check(4, "a")
	vote(5, "b")
	s = s.reopen(t)
	check(5, "b")
}

func TestVoteIsOneWrite(t *testing.T) {
	s := openStores(t, memdir.New(t))
	var keys []string
	s.faults.Configure(func(f *storetest.FaultStore) {
		f.OnSet = func(key []byte) error { keys = append(keys, string(key)); return nil }
	})
	for range 2 { // an unchanged term is not written again
		if err := s.stable.SetUint64([]byte(raftCurrentTerm), 7); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.stable.SetUint64([]byte(raftLastVoteTerm), 7); err != nil {
		t.Fatal(err)
	}
	if err := s.stable.Set([]byte(raftLastVoteCand), []byte("a")); err != nil {
		t.Fatal(err)
	}
	want := []string{string(HardStateKey), string(HardStateKey)}
	if !slices.Equal(keys, want) {
		t.Errorf("wrote %q, want %q", keys, want)
	}
	if term, err := s.stable.GetUint64([]byte(raftCurrentTerm)); err != nil || term != 7 {
		t.Errorf("term %d, %v", term, err)
	}
}

func TestNewNodeHasNoTermAndNoVote(t *testing.T) {
	s := openStores(t, memdir.New(t))
	for _, key := range []string{raftCurrentTerm, raftLastVoteTerm} {
		if _, err := s.stable.GetUint64([]byte(key)); err == nil || err.Error() != "not found" {
			t.Errorf("%s: %v", key, err)
		}
	}
	if _, err := s.stable.Get([]byte(raftLastVoteCand)); err == nil || err.Error() != "not found" {
		t.Errorf("candidate: %v", err)
	}
}

func TestDecodeHardStateDetectsCorruption(t *testing.T) {
	good := hardState{term: 9, voteTerm: 8, candidate: []byte("127.0.0.1:7481")}.encode()
	if h, err := decodeHardState(good); err != nil || h.term != 9 || string(h.candidate) != "127.0.0.1:7481" {
		t.Fatalf("got %+v, %v", h, err)
	}
	for bit := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, err := decodeHardState(bad); !datadir.IsCorruption(err) {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	for n := range good {
		if _, err := decodeHardState(good[:n]); !datadir.IsCorruption(err) {
			t.Fatalf("truncated to %d bytes: %v", n, err)
		}
	}
}

func TestStableStoreRejectsUnknownKeys(t *testing.T) {
	s := openStores(t, memdir.New(t))
	if s.stable.Set([]byte("x"), nil) == nil || s.stable.SetUint64([]byte("x"), 1) == nil {
		t.Error("unknown key was accepted")
	}
}
