package watch

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestCursorFromOtherIncarnationIsCompacted(t *testing.T) {
	f, other := newFeed(t, Config{}), New(Config{})
	f.events(outcomeOf(7, 1))
	cursor := f.session(7, "").Cursor()
	other.Restored(journal.Snapshot{ClusterID: "c2", Index: 1})
	if _, err := other.Session(7, cursor); !errors.Is(err, ErrCompacted) {
		t.Errorf("cursor from another cluster: got %v, want ErrCompacted", err)
	}
	f.batch(&lockcmd.Recover{Epoch: 3})
	if _, err := f.Session(7, cursor); !errors.Is(err, ErrCompacted) {
		t.Errorf("cursor from an older epoch: got %v, want ErrCompacted", err)
	}
	if s := f.session(7, f.session(7, "").Cursor()); s.hub.incarnation.Epoch != 3 {
		t.Errorf("incarnation = %+v, want epoch 3", s.hub.incarnation)
	}
}

func TestMalformedCursors(t *testing.T) {
	f := newFeed(t, Config{})
	good := f.session(7, "").Cursor()
	for _, cursor := range []string{"!", "AA", "AQ", good[:4], "Ag" + good[2:], good + "=", strings.Repeat("A", 1<<16)} {
		if _, err := f.Session(7, cursor); !errors.Is(err, ErrMalformedCursor) {
			t.Errorf("cursor %.20q: got %v, want ErrMalformedCursor", cursor, err)
		}
	}
}

func TestNewerCursorIsRefusedByName(t *testing.T) {
	if _, _, err := parseCursor("AgAAAA"); err == nil || !strings.Contains(err.Error(), "has format 2") {
		t.Errorf("got %v, want an error that names format 2", err)
	}
}

func FuzzCursor(f *testing.F) {
	f.Add((&Incarnation{ClusterID: "c1", Epoch: 7}).cursor(position{12, 34}))
	f.Add("")
	f.Fuzz(func(t *testing.T, s string) {
		incarnation, at, err := parseCursor(s)
		if err != nil {
			return
		}
		again, at2, err := parseCursor(incarnation.cursor(at))
		if err != nil || again != incarnation || at2 != at {
			t.Errorf("%q: %+v %+v became %+v %+v, %v", s, incarnation, at, again, at2, err)
		}
	})
}
