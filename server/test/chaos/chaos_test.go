package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/blackbox"
	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// build makes the real programs.
func build(t *testing.T) (server, self string) {
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", dir+"/",
		"github.com/holdfast-dev/holdfast/server/cmd/holdfast",
		"github.com/holdfast-dev/holdfast/server/test/cmd/holdfast-chaos").CombinedOutput()
	if err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return filepath.Join(dir, "holdfast"), filepath.Join(dir, "holdfast-chaos")
}

// One short round with the simplest fault, judged whole. `make chaos-quick` does all of them.
func TestShortRound(t *testing.T) {
	var out bytes.Buffer
	config := Config{Faults: "kill-leader", Length: time.Second, Round: 3 * time.Second, Hold: time.Second, Nodes: 3, Seed: 1, Out: &out,
		Pictures: t.ArtifactDir()}
	config.Binary, config.Self = build(t)
	if err := Run(context.Background(), config); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, want := range []string{"1 clusters in", "storage that checks tokens:", "kill-leader"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report does not say %q:\n%s", want, &out)
		}
	}
}

// interrupter ends a run as soon as that has reported its first round.
type interrupter struct {
	bytes.Buffer
	interrupt context.CancelFunc
}

func (i *interrupter) Write(line []byte) (int, error) {
	if bytes.HasPrefix(line, []byte("round 0")) {
		i.interrupt()
	}
	return i.Buffer.Write(line)
}

// What was to last for an hour has not passed after a round, though all was well in that.
func TestInterruptedRunHasNotPassed(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out := &interrupter{interrupt: interrupt}
	config := Config{Faults: "kill-follower", Length: time.Hour, Round: time.Second, Hold: time.Second, Nodes: 3, Seed: 1, Out: out,
		Pictures: t.ArtifactDir()}
	config.Binary, config.Self = build(t)
	if err := Run(ctx, config); !errors.Is(err, context.Canceled) {
		t.Errorf("the run ends with %v", err)
	}
	if !strings.Contains(out.String(), "1 clusters in") {
		t.Errorf("what was done is not reported:\n%s", out)
	}
}

// A fault that is neither injected nor impossible fails a run; none is dealt twice before all have been
// dealt.
func TestEveryFaultIsDealt(t *testing.T) {
	draw := deck(menu, rand.New(rand.NewPCG(1, 2)))
	seen := map[string]int{}
	for range 2 * len(menu) {
		seen[draw().name]++
	}
	for _, f := range menu {
		if seen[f.name] != 2 {
			t.Errorf("%s was dealt %d times", f.name, seen[f.name])
		}
	}
	totals := newTotals(Config{}, menu, &places{cannot: map[need]string{filter: "a test", disks: "a test"}})
	missing := totals.missing()
	for _, f := range menu {
		possible := totals.impossible[f.name] == ""
		if listed := strings.Contains(" "+strings.Join(missing, " ")+" ", " "+f.name+" "); listed != possible {
			t.Errorf("%s: missing is %v, possible is %v", f.name, listed, possible)
		}
	}
	if _, err := (Config{Faults: "kill-leader,rain"}).chosen(); err == nil {
		t.Error("there is a fault named rain")
	}
}

// However slow the machine is, every fault gets its turn; one that cannot be injected does not make a run
// endless.
func TestRunGoesOnUntilEveryFaultHadItsTurn(t *testing.T) {
	totals := newTotals(Config{Times: 2}, menu[:2], &places{})
	inject := func(i int) { totals.faults[menu[i].name].injected++ }
	if !totals.goOn(true) {
		t.Error("a run ends before its time")
	}
	inject(0)
	if !totals.goOn(false) {
		t.Error("a run ends before every fault had its turn")
	}
	if totals.goOn(false) {
		t.Error("a run goes on though no fault is injected any more")
	}
	inject(1)
	if totals.goOn(false) || !totals.goOn(true) {
		t.Error("a run does not keep to its time")
	}
	inject(0)
	inject(1)
	if totals.goOn(true) {
		t.Error("a run goes on though each fault was injected often enough")
	}
}

// Points that every node reaches all the time do not keep the others from their turn.
func TestRareFailpointsAreNotLeftBehind(t *testing.T) {
	p, rare := newPoints("", 2*ahead), failpoint.Names[7]
	for range ahead {
		for _, name := range p.wanted() {
			if name != rare {
				p.deaths[name]++
			}
		}
	}
	if got := p.wanted(); len(got) != 1 || got[0] != rare {
		t.Errorf("wanted are %v, want %s alone", got, rare)
	}
	for len(p.wanted()) > 0 {
		p.deaths[p.wanted()[0]]++
	}
	if p.least() != 2*ahead {
		t.Errorf("%d deaths at one of them", p.least())
	}
}

// What was written over was never committed, whether its term is the lower or the higher one.
func TestKeptEntriesAreThoseOfTheLogThatEndsLatest(t *testing.T) {
	for name, c := range map[string]struct {
		logs [][]uint64 // the terms of their entries, in the order in which they are read
		want []uint64
	}{
		"a newer entry has replaced an older one": {[][]uint64{{1, 2}, {1, 4}, {1, 3}}, []uint64{1, 4}},
		"an older entry has replaced a newer one": {[][]uint64{{1, 2}, {1, 3}, {1, 2, 4}}, []uint64{1, 2, 4}},
		"the replaced one is read last":           {[][]uint64{{1, 2, 4}, {1, 3}}, []uint64{1, 2, 4}},
		"a log has grown within its term":         {[][]uint64{{1, 2}, {}, {1, 2, 2}}, []uint64{1, 2, 2}},
	} {
		kept := keptLog{}
		for _, terms := range c.logs {
			var log []raftnode.LogRecord
			for i, term := range terms {
				log = append(log, raftnode.LogRecord{Index: uint64(i + 1), Term: term})
			}
			kept.keep(log)
		}
		for i, want := range c.want {
			if got := kept[uint64(i+1)].Term; got != want {
				t.Errorf("%s: entry %d is that of term %d, want %d", name, i+1, got, want)
			}
		}
	}
}

// A client gives up waiting, learns by the answer to its Cancel that it has the lock, and gives it back.
func TestGrantThatOnlyACancelToldIsNoRiddle(t *testing.T) {
	var h check.History
	say := func(session, request uint64, c model.Command, r model.Result) {
		at := time.Duration(len(h.Attempts)+1) * time.Second
		c.Session, c.Request = session, request
		r.SessionDeadline = at.Milliseconds() + 60_000
		h.Attempts = append(h.Attempts, check.Attempt{Client: "c", Call: at, Return: at + time.Second/2, Command: c,
			Status: check.Completed, Time: at.Milliseconds(), Result: r})
	}
	want := model.Command{Kind: "Acquire", Wait: 60_000, Claims: []model.Claim{{Name: "p", Mode: model.X}}}
	granted := func(id int64) model.Result {
		return model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: id, Token: id, Depth: 1}}
	}
	done := model.Result{Outcome: "DONE"}
	say(1, 1, want, granted(1))
	say(2, 1, want, model.Result{Outcome: "QUEUED"})
	say(1, 2, model.Command{Kind: "Release", Grant: 1}, done)
	say(2, 1, model.Command{Kind: "Cancel"}, granted(2))
	say(2, 2, model.Command{Kind: "Release", Grant: 2}, done)
	say(3, 1, want, granted(3))
	if _, err := blackbox.Check(plainOf(h), ""); err != nil {
		t.Error(err)
	}
}

// What was kept of a round that failed is enough to come to its verdict again.
func TestRefusedHistoryIsKept(t *testing.T) {
	open := model.Command{Kind: "OpenSession", TTL: 10_000}
	history := check.History{Tuning: check.DefaultTuning,
		Log: []check.Entry{{Batch: model.Batch{Index: 1, Commands: []model.Command{open}}, Applied: check.Never}},
		Attempts: []check.Attempt{{Client: "c", Call: 1, Return: 2, Command: open, Status: check.Completed,
			Result: model.Result{Outcome: "GRANTED", At: model.Index{Entry: 1}}}}}
	config := Config{Dir: t.TempDir()}
	if _, _, err := examine(history, config); err == nil {
		t.Fatal("a session that is opened was granted something, and that is accepted")
	}
	text, err := os.ReadFile(filepath.Join(config.Dir, "history.json"))
	if err != nil {
		t.Fatal(err)
	}
	var kept check.History
	if err := json.Unmarshal(text, &kept); err != nil || !reflect.DeepEqual(kept, history) {
		t.Errorf("kept is %+v (%v), want %+v", kept, err, history)
	}
}

// The storage without the check takes the late write that the other one refuses, and loses one by it.
func TestRegistersCountWhatTokensPrevent(t *testing.T) {
	r := &registers{}
	r.fenced.checks = true
	server := httptest.NewServer(r)
	defer server.Close()
	paused := func() {
		if err := addOne(server.URL, 2, func() {}); err != nil {
			t.Error(err)
		}
	}
	if err := addOne(server.URL, 1, paused); err != nil {
		t.Fatal(err)
	}
	if r.fenced.writes != 1 || r.fenced.lost != 0 || r.fenced.late != 0 || r.fenced.refused != 1 {
		t.Errorf("with the check: %+v", r.fenced)
	}
	if r.bare.writes != 2 || r.bare.lost != 1 || r.bare.late != 1 {
		t.Errorf("without it: %+v", r.bare)
	}
}

func TestCommandsAreReadFromTheWire(t *testing.T) {
	batch := &v1.ExecuteRequest{SessionId: 7, Acked: 3, Operations: []*v1.Operation{
		{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{RequestId: 4, Name: "a", Mode: v1.Mode_MODE_SHARED,
			Wait: durationpb.New(1500 * time.Microsecond), Reentrant: proto.Bool(false)}}},
		{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{RequestId: 5, GrantId: 9}}},
		{Operation: &v1.Operation_Cancel{Cancel: &v1.CancelRequest{RequestId: 4}}},
	}}
	got := ofBatch(batch)
	want := []model.Command{
		{Kind: "Acquire", Session: 7, Acked: 3, Request: 4, Claims: []model.Claim{{Name: "a", Mode: model.S}}, Wait: 2, NoReentry: true},
		{Kind: "Release", Session: 7, Acked: 3, Request: 5, Grant: 9},
		{Kind: "Cancel", Session: 7, Acked: 3, Request: 4},
	}
	for i := range want {
		if !equal(got[i], want[i]) {
			t.Errorf("command %d: %+v, want %+v", i, got[i], want[i])
		}
	}
	for reason, fate := range map[v1.ErrorReason]check.Status{
		v1.ErrorReason_ERROR_REASON_NO_QUORUM:       check.NotDone,
		v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN: check.Unknown,
		v1.ErrorReason_ERROR_REASON_UNSPECIFIED:     check.Unknown,
	} {
		if s := refusedBy(&v1.Error{Reason: reason}, want[0], 0); s.fate != fate {
			t.Errorf("%v: fate %v, want %v", reason, s.fate, fate)
		}
	}
	decided := refusedBy(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER, Stamp: &v1.Stamp{Index: 8, Offset: 1}}, want[1], 0)
	if decided.fate != check.Completed || decided.result.Rejection != "NOT_HOLDER" || decided.result.At.Entry != 8 {
		t.Errorf("a refusal with a place: %+v", decided)
	}
}

// A repeated answer tells where the first was given, whatever it answers.
func TestRepeatedAnswersAreReadFromTheWire(t *testing.T) {
	answer := &v1.ExecuteResponse{Results: []*v1.OperationResult{
		{Result: &v1.OperationResult_Acquire{Acquire: &v1.AcquireResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Renew{Renew: &v1.RenewResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{FirstIndex: 5}}},
	}}
	for i, s := range batchSeen(answer, make([]model.Command, len(answer.GetResults()))) {
		if s.result.First != 5 {
			t.Errorf("%T: first given at %d, want 5", answer.GetResults()[i].GetResult(), s.result.First)
		}
	}
}

func equal(a, b model.Command) bool {
	return len(a.Claims) == len(b.Claims) && (len(a.Claims) == 0 || a.Claims[0] == b.Claims[0]) &&
		a.Kind == b.Kind && a.Session == b.Session && a.Request == b.Request && a.Acked == b.Acked && a.Wait == b.Wait &&
		a.NoReentry == b.NoReentry && a.Grant == b.Grant
}

// An entry has been applied at the latest when an answer comes from it, or from a later one.
func TestEntriesAreDatedByAnswers(t *testing.T) {
	h := check.History{Log: make([]check.Entry, 3)}
	for i := range h.Log {
		h.Log[i].Index = uint64(i + 1)
	}
	answer := func(index uint64, back time.Duration) {
		h.Attempts = append(h.Attempts, check.Attempt{Status: check.Completed, Return: back,
			Result: model.Result{At: model.Index{Entry: index}}})
	}
	answer(1, 30)
	answer(2, 20)
	date(h)
	if got := []time.Duration{h.Log[0].Applied, h.Log[1].Applied, h.Log[2].Applied}; got[0] != 20 || got[1] != 20 || got[2] != check.Never {
		t.Errorf("dates %v", got)
	}
}
