package watch

import (
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestEncodingKeepsReleaseNotice(t *testing.T) {
	for _, want := range []*lockcmd.ReleaseNotice{nil, {}, {ByOperator: true, Reason: "drain", Deadline: 7}, {ByOperator: true, ForMove: true}} {
		e := lockcmd.Event{Kind: lockcmd.EventReleaseRequested, Grant: lockcmd.GrantInfo{ID: 1, Notice: want}}
		if got := readEvent(appendEvent(nil, &e)).Grant.Notice; !reflect.DeepEqual(got, want) {
			t.Errorf("got notice %+v, want %+v", got, want)
		}
	}
}

// HF-32.7
func TestEncodingKeepsCachedMark(t *testing.T) {
	for _, want := range []lockcmd.GrantInfo{{ID: 1}, {ID: 1, WasCached: true}, {ID: 1, Cached: true, WasCached: true}} {
		if got := readEvent(appendEvent(nil, &lockcmd.Event{Kind: lockcmd.EventGranted, Grant: want})).Grant; !reflect.DeepEqual(got, want) {
			t.Errorf("got grant %+v, want %+v", got, want)
		}
	}
}
