package logcodec

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-15.2: every command keeps its own sender, although the log stores only the changes.
func TestSenderIsStoredOncePerRun(t *testing.T) {
	const principal = "oidc:corp:billing"
	member := &lockcmd.RevokeGrant{Principal: principal, Groups: []string{"group:corp:ops"}}
	other := &lockcmd.RevokeGrant{Principal: principal}
	want := Entry{Version: 1, Commands: []lockcmd.Command{member, member, member, other, other, &lockcmd.RevokeGrant{}, member}}
	frame, err := Encode(want)
	if n := bytes.Count(frame, []byte(principal)); err != nil || n != 3 {
		t.Errorf("the entry has %d copies of the principal, want 3 (%v)", n, err)
	}
	got := roundTrip(t, want)
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	_, first := got.Commands[0].Sender()
	if _, second := got.Commands[1].Sender(); &first[0] != &second[0] {
		t.Error("consecutive commands do not share their groups")
	}
}
