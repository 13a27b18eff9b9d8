package audit

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// HF-10.7: the lines of a later version are neither discarded as a torn write nor called malformed.
func TestNewerFormatIsRefusedByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		var exported []Checkpoint
		n.run(func(l *Log) {
			appendEntries(l, 1, 2)
			var err error
			exported, err = l.Checkpoints()
			check(t, err)
		})
		const versioned = `{"version":3,"cluster"`
		path := n.files()[0]
		lines := readLines(t, path)
		last := &lines[len(lines)-1]
		*last = strings.Replace(*last, `{"cluster"`, versioned, 1)
		writeLines(t, path, lines...)

		wantProblem(t, verify(t, nil, n), "has format 3, but this version supports up to 2")
		if _, err := Open(n.Config); !errors.As(err, new(*NewerFormatError)) {
			t.Errorf("Open: got %v, want a NewerFormatError", err)
		}
		if !slices.Equal(readLines(t, path), lines) {
			t.Error("Open changed the file")
		}
		if _, err := ParseCheckpoints([]byte(strings.Replace(exported[0].String(), `{"cluster"`, versioned, 1))); !errors.As(err, new(*NewerFormatError)) {
			t.Errorf("ParseCheckpoints: got %v, want a NewerFormatError", err)
		}
	})
}
