package nodekeys

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

type keys = map[string]certstore.Key

func wantRevoked(t *testing.T, r Registry, want ...certstore.Key) {
	t.Helper()
	decoded, err := Decode(r.Encode())
	if got := slices.Sorted(maps.Keys(decoded.Revoked())); err != nil || !slices.Equal(got, want) {
		t.Errorf("revoked keys are %v, %v; want %v", got, err, want)
	}
}

// HF-13.9
func TestRevokeCoversEarlierKeysButNoSharedOne(t *testing.T) {
	all := []string{"a-1", "b-1"}
	before := Registry{}.Observe(all, keys{"a-1": "shared", "b-1": "old"}).
		Observe(all, keys{"b-1": "shared"}).Observe(all, keys{"a-1": "own", "b-1": "new"})
	after, revoked := before.Revoke(all[:1], "b-1")
	if !revoked {
		t.Error("nothing was revoked")
	}
	wantRevoked(t, after, "new", "old")
	wantRevoked(t, before)
	wantRevoked(t, after.Readmit(after.FindRevoked("b")))
	wantRevoked(t, after.Readmit(after.FindRevoked("a")), "new", "old")
}

// HF-13.9
func TestReadmitCoversOtherIDsWithTheKey(t *testing.T) {
	r := Registry{}.Observe([]string{"b-1", "b-2"}, keys{"b-1": "old"}).Observe([]string{"b-1", "b-2"}, keys{"b-1": "k", "b-2": "k"})
	r, _ = r.Revoke(nil, "b-1")
	r, _ = r.Revoke(nil, "b-2")
	wantRevoked(t, r.Readmit(r.FindRevoked("b")), "old")
}

func TestOnlyRevokedNodesAreKeptForGood(t *testing.T) {
	var r Registry
	for i := range 2 * maxFormer {
		id := fmt.Sprint("n-", i)
		r = r.Observe([]string{id}, keys{id: certstore.Key(id)})
		if i == 0 {
			r, _ = r.Revoke(nil, id)
		}
	}
	wantRevoked(t, r, "n-0")
	if len(r.Nodes) != maxFormer+2 || r.Knows("n-1") {
		t.Errorf("%d nodes remain, starting with %v", len(r.Nodes), r.Nodes[:2])
	}
	if got, want := r.Find([]string{"n-127"}, "n"), "n-126"; got != want {
		t.Errorf("the latest former member is %s, want %s", got, want)
	}
}

func TestStoredFormat(t *testing.T) {
	r, err := Decode([]byte(`{"format":1,"serial":7,"nodes":[{"id":"a-1","keys":["01"]},{"id":"b-1","keys":["02"],"revoked":true}]}`))
	if err != nil || r.Serial != 7 || !r.Knows("a-1") {
		t.Errorf("format 1: got %+v, %v", r, err)
	}
	wantRevoked(t, r, "02")
	if _, err := Decode([]byte(`{"format":2,"nodes":{}}`)); !errors.As(err, new(datadir.UnsupportedVersionError)) {
		t.Errorf("format 2: got %v", err)
	}
	for _, malformed := range []string{`{}`, `{"format":1,"nodes":{}}`, `{`} {
		if _, err := Decode([]byte(malformed)); err == nil {
			t.Errorf("accepted %s", malformed)
		}
	}
}
