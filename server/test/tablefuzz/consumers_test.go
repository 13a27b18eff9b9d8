package tablefuzz

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// consumers are the packages to which a node passes each applied entry. A panic in one of them stops every
// node, just as a panic in Apply does.
type consumers struct {
	now       time.Time // wall time of the last entry
	stats     *stats.Recorder
	lockOrder lockorder.Recorder
	history   *history.Log
	audit     *activity.Deriver
	hub       *watch.Hub
	watches   []*watch.Subscription // by namespace
	streams   []*watch.Subscription // by session
}

// Registering metrics is slow, so all runs share them.
var lockMetrics = stats.NewMetrics(prometheus.NewRegistry())

func newConsumers() *consumers {
	c := &consumers{
		stats: stats.NewRecorder(), audit: activity.NewDeriver(), hub: watch.New(watch.Config{}),
		// A script's history fits in memory. The directory cannot be created, so closing it writes nothing.
		history: history.Open(history.Config{
			Dir: filepath.Join(os.DevNull, "history"), NodeID: "n1", Cipher: encryption.None,
			MaxBytes: 1 << 30, MaxAge: 100 * 365 * 24 * time.Hour, Logger: slog.New(slog.DiscardHandler),
		}),
	}
	for _, namespace := range namespaces {
		subscription, err := c.hub.Prefix(namespace, "", "")
		must("watch a namespace", err)
		c.watches = append(c.watches, subscription)
	}
	return c
}

func (c *consumers) close() { c.history.Close() }

func (c *consumers) applied(sessions []*session, commands []lockcmd.Command, effects *lockcmd.Effects) {
	// Wall time stops after a minute, because each new bucket of the statistics is expensive.
	c.now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(min(time.Duration(effects.Time)*time.Millisecond, time.Minute))
	entry := &journal.Entry{ProposedLocally: true, Appended: c.now, Commands: commands, Effects: *effects}
	c.stats.Applied(entry)
	lockMetrics.Applied(entry)
	c.lockOrder.Applied(entry)
	c.history.Applied(entry)
	for _, record := range c.audit.Derive(c.now, commands, effects) {
		if line := append(record.AppendMembers([]byte(`{"seq":1`)), '}'); !json.Valid(line) || record.Action == "" || record.Action == "unknown" {
			failf("invalid audit record %s", line)
		}
	}
	for _, s := range sessions[len(c.streams):] {
		subscription, err := c.hub.Session(s.id, "")
		must("subscribe to a session", err)
		c.streams = append(c.streams, subscription)
	}
	c.hub.Applied(&journal.Entry{Commands: commands, Effects: *effects})
	if len(effects.Events) > 0 {
		c.readEvents(effects.Events)
	}
}

// readEvents checks that the watches deliver each lock event, and that all events can be sent.
func (c *consumers) readEvents(events []lockcmd.Event) {
	missing := 0
	for i := range events {
		if events[i].Kind != lockcmd.EventSessionEnded {
			missing++
		}
	}
	for _, subscription := range c.watches {
		readAll(subscription, func(item *watch.Item) {
			missing--
			if event := protoconv.LockEvent(item); partial.Matches(event, "") {
				checkRedacted(event)
			}
		})
	}
	if missing != 0 {
		failf("the watches missed %d of the events %s", missing, describe(events))
	}
	for _, subscription := range c.streams {
		readAll(subscription, func(item *watch.Item) {
			event := protoconv.SessionEvent(item)
			if event.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_UNSPECIFIED {
				failf("a session event has no kind: %s", describe(item.Event))
			}
			event.Grant = nil // the session's own
			checkRedacted(event)
		})
	}
}

func readAll(subscription *watch.Subscription, visit func(*watch.Item)) {
	for more := true; more; {
		var err error
		more, err = subscription.Read(func(item *watch.Item) error {
			visit(item)
			return nil
		})
		must("read a subscription", err)
	}
}

func (c *consumers) search(table locktable.Table, name string) (*history.Query, history.Page) {
	query := &history.Query{Namespace: namespaces[0], Name: name, Subtree: true, Limit: 1000}
	page, err := c.history.Search(context.Background(), query, query.Live(table))
	must("search the history", err)
	return query, page
}

// checkHistoryIsClosed requires that every hold and wait has ended.
func (c *consumers) checkHistoryIsClosed(table locktable.Table) {
	_, page := c.search(table, names[0])
	for _, interval := range page.Intervals {
		if interval.Result == "" || interval.Duration < 0 {
			failf("the history has the unfinished interval %s", describe(interval))
		}
	}
}

func (c *consumers) readReports(table locktable.Table) {
	query, page := c.search(table, visibleNames[0])
	response := protoconv.HistoryPage(&page)
	for i, interval := range page.Intervals {
		partial.HistoryInterval(response.GetIntervals()[i], func(claim int) bool { return query.Matches(interval.Claims[claim]) })
	}
	checkRedacted(response)
	view := func(read func(locktable.Table)) { read(table) }
	checkRedacted(protoconv.StatsReport(c.stats.Report(c.now, stats.Query{
		Namespace: namespaces[0], Window: stats.MinWindow, Limit: 3, Access: partial,
	}, view)))
	checkRedacted(protoconv.InversionReport(c.lockOrder.Report(c.now, namespaces[0], partial.Visible)))
	marshal(protoconv.InversionReport(c.lockOrder.Report(c.now, namespaces[0], func(string) bool { return true })))
}

// visibleNames are the subtrees that partial may read. The parent of the first is hidden.
var visibleNames = []string{"team/x", "job"}

var partial = func() redact.Filter {
	role := policy.Role{Name: "reader", Subjects: []string{alice}}
	for _, prefix := range visibleNames {
		role.Rules = append(role.Rules, policy.Rule{Actions: []string{"read"}, Namespace: policy.Wildcard, Prefix: prefix})
	}
	compiled, err := policy.Compile(policy.Document{Roles: []policy.Role{role}})
	must("compile the reader's policy", err)
	return redact.Filter{Access: compiled.For(alice, nil), Namespace: namespaces[0]}
}()

// hiddenFields are the encodings of the string fields that consist of a hidden name, without their tags.
var hiddenFields = func() (fields [][]byte) {
	for _, name := range slices.DeleteFunc(slices.Clone(names), partial.Visible) {
		fields = append(fields, append([]byte{byte(len(name))}, name...))
	}
	return fields
}()

func marshal(response proto.Message) []byte {
	encoded, err := proto.Marshal(response)
	must("encode a response", err)
	return encoded
}

// checkRedacted redacts a response, and fails if any of its fields is still a hidden name (HF-15.8).
func checkRedacted(response proto.Message) {
	partial.Response(response)
	encoded := marshal(response)
	for _, field := range hiddenFields {
		if bytes.Contains(encoded, field) {
			failf("a redacted %T reveals %s: %v", response, field[1:], response)
		}
	}
}

func checkReply(reply *peerv1.Reply) {
	marshal(reply)
	errors := []*v1.Error{reply.GetError()}
	for _, result := range append([]*v1.OperationResult{reply.GetOperation()}, reply.GetExecute().GetResults()...) {
		errors = append(errors, result.GetError())
		// A caller may see its own grant, but not the blockers and cycle.
		if r := result.GetAcquire(); r != nil && r.GetGrant() == nil {
			checkRedacted(result)
		} else if r := result.GetConvert(); r != nil {
			r.Grant = nil
			checkRedacted(result)
		}
	}
	for _, e := range errors {
		if e != nil && (e.GetReason() == v1.ErrorReason_ERROR_REASON_INTERNAL || e.GetMessage() == "" || strings.Contains(e.GetMessage(), "%!")) {
			failf("a reply has the error %v", e)
		}
	}
}
