package raftnode

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// panickingCommand panics when the lock table is about to execute it.
type panickingCommand struct {
	*lockcmd.Convert
	table locktable.Table
}

func (c panickingCommand) MinVersion() uint32 {
	if _, executing := c.table.Interrupted(); executing {
		panic("bug")
	}
	return c.Convert.MinVersion()
}

// HF-23.8
func TestEntryErrorNamesTheSenders(t *testing.T) {
	table := locktable.New()
	table.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.OpenSession{Namespace: "tenant", TTL: 1000}}})
	renewal := &lockcmd.RenewSession{Principal: "token:a", Session: table.NthSessionID(1)}
	_, err := ApplyEntry(table, 2, logcodec.Entry{Commands: []lockcmd.Command{
		renewal, renewal, panickingCommand{&lockcmd.Convert{Caller: lockcmd.Caller{Principal: "b\n", Session: renewal.Session}, Name: "secret"}, table},
	}}, true)
	const want = `log entry 2 cannot be applied: bug; failed command: convert by "b\n" in namespace "tenant"; ` +
		`commands in the entry: 2 renew_session by "token:a" in namespace "tenant", 1 convert by "b\n" in namespace "tenant"`
	if _, ok := errors.AsType[*EntryError](err); !ok || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestCommandSummaryIsBounded(t *testing.T) {
	var summary CommandSummary
	for i := range maxSummaryGroups + 5 {
		summary.Add(locktable.New(), &lockcmd.OpenSession{Namespace: fmt.Sprint(i)})
	}
	if lines := summary.Lines(); len(lines) != maxSummaryGroups+1 || lines[maxSummaryGroups] != "5 more" {
		t.Errorf("got %q, want %d groups and 5 more", lines, maxSummaryGroups)
	}
}

func TestHintKeepsKMSKeyURI(t *testing.T) {
	const uri = "awskms://arn:aws:kms:eu-west-1:111122223333:key/1234"
	got := (&EntryError{Index: 7, dir: "/srv/my data", key: uri}).Hint()
	if want := "holdfast cluster recover --dir '/srv/my data' --before-index 7 --encryption-key " + uri; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end with %q", got, want)
	}
}
