package locktable_test

import (
	"bytes"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-30.12
func TestUpdateDirectoryComparesRevision(t *testing.T) {
	f, value := tabletest.NewFixture(0), []byte("1")
	first := &lockcmd.UpdateDirectory{Records: []catalog.DirectoryRecord{{Key: "a", Value: value}, {Key: "b", Value: value}, {Key: "c", Value: value}}}
	f.MustApply(t, first, lockcmd.Done)
	value[0] = 'x' // the log entry's memory is reused
	f.MustApply(t, &lockcmd.UpdateDirectory{ExpectedRevision: 1, Records: []catalog.DirectoryRecord{{Key: "b", Value: nil}, {Key: "c", Value: []byte("2")}}}, lockcmd.Done)
	f.MustApply(t, first, lockcmd.Rejected)
	r := f.Restored(t)
	got := bytes.Join([][]byte{r.DirectoryRecord("a"), r.DirectoryRecord("b"), r.DirectoryRecord("c")}, []byte(","))
	if string(got) != "1,,2" || r.DirectoryRevision() != 2 {
		t.Errorf("got %s at revision %d, want 1,,2 at revision 2", got, r.DirectoryRevision())
	}
}

// HF-30.13
func TestSyncTokens(t *testing.T) {
	east, west := newClusters(t)
	create := func(f *tabletest.Fixture, id string) {
		f.MustApply(t, &lockcmd.CreateToken{ID: id, Name: id, Hash: [32]byte{id[0]}, ExpiresAt: tabletest.Day}, lockcmd.Done)
	}
	sync := func(export []byte, want string) {
		t.Helper()
		west.MustApply(t, &lockcmd.SyncTokens{Guard: west.Guard(), Tokens: export}, lockcmd.Done)
		got := ""
		for token := range west.State().Admission.Tokens.All {
			got += string(token.Hash[:1])
		}
		west.Table = west.Restored(t)
		if got != want {
			t.Errorf("got the tokens %q, want %q", got, want)
		}
	}
	create(east, "a")
	create(west, "b")
	create(east, "c")
	old := east.ExportTokens()
	sync(old, "abc")
	east.MustApply(t, &lockcmd.RevokeToken{ID: "a"}, lockcmd.Done)
	sync(east.ExportTokens(), "bc")
	sync(old, "bc")
	west.MustApply(t, &lockcmd.RevokeToken{ID: "c"}, lockcmd.Done)
	create(east, "d")
	sync(east.ExportTokens(), "bd")

	// The directory is restored to its old state.
	west.MustApply(t, &lockcmd.AttachDirectory{DirectoryID: "east", DirectoryEpoch: 7}, lockcmd.Done)
	west.MustApply(t, &lockcmd.SyncTokens{Tokens: east.ExportTokens()}, lockcmd.Rejected)
	west.MustApply(t, &lockcmd.SyncTokens{Guard: west.Guard(), Tokens: old[:len(old)-1]}, lockcmd.Rejected)
	sync(old, "ab")
}

// Readers use an AdmissionState without a lock, so a command must replace it.
func TestPlacementIsPublishedAsNewState(t *testing.T) {
	east, _ := newClusters(t)
	before := east.AdmissionState()
	after := east.Send([]lockcmd.Command{tabletest.PlaceAt(1, lockcmd.Away)}).Admission
	if after == nil || after.Serves(lockcmd.DefaultNamespace) || !before.Serves(lockcmd.DefaultNamespace) {
		t.Errorf("got the states %+v and %+v, want only the first to serve the namespace", before, after)
	}
}
