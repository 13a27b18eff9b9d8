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
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

// build compiles holdfast and holdfast-chaos and returns their paths.
func build(t *testing.T) (server, self string) {
	if server := testbinary.Prebuilt("holdfast"); server != "" {
		return server, testbinary.Prebuilt("holdfast-chaos")
	}
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", dir+"/",
		"github.com/holdfast-dev/holdfast/server/cmd/holdfast",
		"github.com/holdfast-dev/holdfast/server/test/cmd/holdfast-chaos").CombinedOutput()
	if err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return filepath.Join(dir, "holdfast"), filepath.Join(dir, "holdfast-chaos")
}

// TestShortRound is an end-to-end smoke test of the harness. `make chaos` injects all faults.
func TestShortRound(t *testing.T) {
	var out bytes.Buffer
	config := Config{Faults: "kill-leader", Duration: time.Second, RoundDuration: 3 * time.Second, FaultDuration: time.Second, Nodes: 3, Seed: 1, Out: &out,
		VisualizationDir: t.ArtifactDir()}
	config.Binary, config.ClientBinary = build(t)
	if err := Run(context.Background(), config); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, want := range []string{"1 clusters in", "fenced register:", "cached locks:", "audit records verified", "kill-leader"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("report does not contain %q:\n%s", want, &out)
		}
	}
}

// interrupter is an output writer that cancels the run after its first round.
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

// An interrupted run must fail even if all completed rounds passed. This also covers an open cluster.
func TestInterruptedRunFails(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out := &interrupter{interrupt: interrupt}
	config := Config{Faults: "kill-follower", Duration: time.Hour, RoundDuration: time.Second, FaultDuration: time.Second, Nodes: 3, Seed: 1, Out: out,
		Insecure: true, VisualizationDir: t.ArtifactDir()}
	config.Binary, config.ClientBinary = build(t)
	if err := Run(ctx, config); !errors.Is(err, context.Canceled) {
		t.Errorf("Run returned %v, want context.Canceled", err)
	}
	if !strings.Contains(out.String(), "1 clusters in") {
		t.Errorf("report omits the completed round:\n%s", out)
	}
}

// Each fault is scheduled once per cycle, and a supported fault that was never injected is reported
// as missing.
func TestScheduleCoversEveryFault(t *testing.T) {
	nextFault := newSchedule(allFaults, rand.New(rand.NewPCG(1, 2)))
	seen := map[string]int{}
	for range 2 * len(allFaults) {
		seen[nextFault().name]++
	}
	for _, f := range allFaults {
		if seen[f.name] != 2 {
			t.Errorf("%s was scheduled %d times, want 2", f.name, seen[f.name])
		}
	}
	totals := newTotals(Config{}, allFaults, &testbed{unsupported: map[capability]string{capFiltering: "a test", capDisks: "a test"}})
	missing := totals.missing()
	for _, f := range allFaults {
		supported := totals.unsupported[f.name] == ""
		if listed := strings.Contains(" "+strings.Join(missing, " ")+" ", " "+f.name+" "); listed != supported {
			t.Errorf("%s: missing = %v, supported = %v, want them equal", f.name, listed, supported)
		}
	}
	if _, err := (Config{Faults: "kill-leader,no-such-fault"}).selectedFaults(); err == nil {
		t.Error("unknown fault name was accepted")
	}
}

// A run continues past its deadline to inject the remaining faults, but only while it makes
// progress.
func TestRunContinuesUntilEveryFaultIsInjected(t *testing.T) {
	totals := newTotals(Config{Times: 2}, allFaults[:2], &testbed{})
	inject := func(i int) { totals.faults[allFaults[i].name].injected++ }
	if !totals.shouldContinue(true) {
		t.Error("run stopped before its deadline")
	}
	inject(0)
	if !totals.shouldContinue(false) {
		t.Error("run stopped before every fault was injected")
	}
	if totals.shouldContinue(false) {
		t.Error("run continued past its deadline without progress")
	}
	inject(1)
	if totals.shouldContinue(false) || !totals.shouldContinue(true) {
		t.Error("run ignored its deadline after every fault was injected")
	}
	inject(0)
	inject(1)
	if totals.shouldContinue(true) {
		t.Error("run continued after every fault reached the target count")
	}
}

func TestRareFailpointsAreNotStarved(t *testing.T) {
	p, rare := newFailpointCoverage("", 2*maxCrashLead), failpoint.Names[7]
	for range maxCrashLead {
		for _, name := range p.pending() {
			if name != rare {
				p.crashes[name]++
			}
		}
	}
	if got := p.pending(); len(got) != 1 || got[0] != rare {
		t.Errorf("pending failpoints = %v, want only %s", got, rare)
	}
	for len(p.pending()) > 0 {
		p.crashes[p.pending()[0]]++
	}
	if p.minCrashes() != 2*maxCrashLead {
		t.Errorf("minimum crash count = %d, want %d", p.minCrashes(), 2*maxCrashLead)
	}
}

// An overwritten entry was never committed, even if its term is higher than its replacement's.
func TestArchivePrefersLogWithHighestLastTerm(t *testing.T) {
	for name, c := range map[string]struct {
		logs [][]uint64 // entry terms of each log, in archiving order
		want []uint64
	}{
		"higher term overwrites lower term":  {[][]uint64{{1, 2}, {1, 4}, {1, 3}}, []uint64{1, 4}},
		"lower term overwrites higher term":  {[][]uint64{{1, 2}, {1, 3}, {1, 2, 4}}, []uint64{1, 2, 4}},
		"overwritten entry is archived last": {[][]uint64{{1, 2, 4}, {1, 3}}, []uint64{1, 2, 4}},
		"log grows within a term":            {[][]uint64{{1, 2}, {}, {1, 2, 2}}, []uint64{1, 2, 2}},
	} {
		saved := logArchive{}
		for _, terms := range c.logs {
			var log []raftnode.LogRecord
			for i, term := range terms {
				log = append(log, raftnode.LogRecord{Index: uint64(i + 1), Term: term})
			}
			saved.merge(log)
		}
		for i, want := range c.want {
			if got := saved[uint64(i+1)].Term; got != want {
				t.Errorf("%s: entry %d has term %d, want %d", name, i+1, got, want)
			}
		}
	}
}

// A client cancels a wait, learns from the Cancel response that it was granted, and releases the
// lock.
func TestGrantReturnedByCancelIsLinearizable(t *testing.T) {
	var h check.History
	record := func(session, request uint64, c model.Command, r model.Result) {
		at := time.Duration(len(h.Attempts)+1) * time.Second
		c.Session, c.Request = session, request
		r.SessionDeadline = at.Milliseconds() + 60_000
		h.Attempts = append(h.Attempts, check.Attempt{Client: "c", Call: at, Return: at + time.Second/2, Command: c,
			Status: check.Completed, Time: at.Milliseconds(), Result: r})
	}
	acquire := model.Command{Kind: "Acquire", Wait: 60_000, Claims: []model.Claim{{Name: "p", Mode: model.X}}}
	granted := func(id int64) model.Result {
		return model.Result{Outcome: "GRANTED", Grant: model.GrantInfo{ID: id, Token: id, Depth: 1}}
	}
	done := model.Result{Outcome: "DONE"}
	record(1, 1, acquire, granted(1))
	record(2, 1, acquire, model.Result{Outcome: "QUEUED"})
	record(1, 2, model.Command{Kind: "Release", Grant: 1}, done)
	record(2, 1, model.Command{Kind: "Cancel"}, granted(2))
	record(2, 2, model.Command{Kind: "Release", Grant: 2}, done)
	record(3, 1, acquire, granted(3))
	if _, err := blackbox.Check(simpleLockHistory(h), ""); err != nil {
		t.Error(err)
	}
}

// The saved history of a failed round must be complete enough to repeat the check offline.
func TestFailedHistoryIsSaved(t *testing.T) {
	open := model.Command{Kind: "OpenSession", TTL: 10_000}
	history := check.History{Tuning: check.DefaultTuning,
		Log: []check.Entry{{Batch: model.Batch{Index: 1, Commands: []model.Command{open}}, Applied: check.Never}},
		Attempts: []check.Attempt{{Client: "c", Call: 1, Return: 2, Command: open, Status: check.Completed,
			Result: model.Result{Outcome: "GRANTED", At: model.Index{Entry: 1}}}}}
	config := Config{Dir: t.TempDir()}
	if _, _, err := checkHistory(history, config); err == nil {
		t.Fatal("checker accepted an OpenSession with outcome GRANTED")
	}
	text, err := os.ReadFile(filepath.Join(config.Dir, "history.json"))
	if err != nil {
		t.Fatal(err)
	}
	var saved check.History
	if err := json.Unmarshal(text, &saved); err != nil || !reflect.DeepEqual(saved, history) {
		t.Errorf("saved history = %+v (%v), want %+v", saved, err, history)
	}
}

// The fenced register rejects a stale write. The unfenced one accepts it and loses an update.
func TestFencingPreventsLostUpdate(t *testing.T) {
	r := &registers{}
	r.fenced.fencing = true
	server := httptest.NewServer(r)
	defer server.Close()
	paused := func() {
		if err := increment(server.URL, 2, func() {}); err != nil {
			t.Error(err)
		}
	}
	if err := increment(server.URL, 1, paused); err != nil {
		t.Fatal(err)
	}
	if r.fenced.writes != 1 || r.fenced.lost != 0 || r.fenced.stale != 0 || r.fenced.rejected != 1 {
		t.Errorf("fenced register = %+v, want 1 write and 1 rejection", r.fenced)
	}
	if r.unfenced.writes != 2 || r.unfenced.lost != 1 || r.unfenced.stale != 1 {
		t.Errorf("unfenced register = %+v, want 2 writes, 1 lost and 1 stale", r.unfenced)
	}
}

func TestDecodeCommandsAndErrors(t *testing.T) {
	batch := &v1.ExecuteRequest{SessionId: 7, Acked: 3, Operations: []*v1.Operation{
		{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{RequestId: 4, Name: "a", Mode: v1.Mode_MODE_SHARED,
			Wait: durationpb.New(1500 * time.Microsecond), Reentrant: proto.Bool(false)}}},
		{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{RequestId: 5, GrantId: 9, WaiveMinHold: true}}},
		{Operation: &v1.Operation_Cancel{Cancel: &v1.CancelRequest{RequestId: 4}}},
	}}
	got := batchCommands(batch)
	want := []model.Command{
		{Kind: "Acquire", Session: 7, Acked: 3, Request: 4, Claims: []model.Claim{{Name: "a", Mode: model.S}}, Wait: 2, NoReentry: true},
		{Kind: "Release", Session: 7, Acked: 3, Request: 5, Grant: 9, WaiveMinHold: true},
		{Kind: "Cancel", Session: 7, Acked: 3, Request: 4},
	}
	for i := range want {
		if !equal(got[i], want[i]) {
			t.Errorf("command %d: %+v, want %+v", i, got[i], want[i])
		}
	}
	for reason, status := range map[v1.ErrorReason]check.Status{
		v1.ErrorReason_ERROR_REASON_NO_QUORUM:       check.NotDone,
		v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN: check.Unknown,
		v1.ErrorReason_ERROR_REASON_UNSPECIFIED:     check.Unknown,
	} {
		if s := observeError(&v1.Error{Reason: reason}, want[0], 0); s.status != status {
			t.Errorf("%v: status %v, want %v", reason, s.status, status)
		}
	}
	rejected := observeError(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER, Stamp: &v1.Stamp{Index: 8, Offset: 1}}, want[1], 0)
	if rejected.status != check.Completed || rejected.result.Rejection != "NOT_HOLDER" || rejected.result.At.Entry != 8 {
		t.Errorf("stamped error decoded as %+v, want NOT_HOLDER at index 8", rejected)
	}
}

// A deduplicated response of any type carries the log index of the original execution.
func TestDecodeDeduplicatedResponses(t *testing.T) {
	response := &v1.ExecuteResponse{Results: []*v1.OperationResult{
		{Result: &v1.OperationResult_Acquire{Acquire: &v1.AcquireResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Release{Release: &v1.ReleaseResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Renew{Renew: &v1.RenewResponse{FirstIndex: 5}}},
		{Result: &v1.OperationResult_Cancel{Cancel: &v1.CancelResponse{FirstIndex: 5}}},
	}}
	for i, s := range observeBatch(response, make([]model.Command, len(response.GetResults()))) {
		if s.result.First != 5 {
			t.Errorf("%T: first index = %d, want 5", response.GetResults()[i].GetResult(), s.result.First)
		}
	}
}

func equal(a, b model.Command) bool {
	return len(a.Claims) == len(b.Claims) && (len(a.Claims) == 0 || a.Claims[0] == b.Claims[0]) &&
		a.Kind == b.Kind && a.Session == b.Session && a.Request == b.Request && a.Acked == b.Acked && a.Wait == b.Wait &&
		a.NoReentry == b.NoReentry && a.Grant == b.Grant && a.WaiveMinHold == b.WaiveMinHold
}

// An entry was applied no later than the first response from that entry or a later one.
func TestResponsesBoundApplyTimes(t *testing.T) {
	h := check.History{Log: make([]check.Entry, 3)}
	for i := range h.Log {
		h.Log[i].Index = uint64(i + 1)
	}
	response := func(index uint64, returned time.Duration) {
		h.Attempts = append(h.Attempts, check.Attempt{Status: check.Completed, Return: returned,
			Result: model.Result{At: model.Index{Entry: index}}})
	}
	response(1, 30)
	response(2, 20)
	boundApplyTimes(h)
	if got := []time.Duration{h.Log[0].Applied, h.Log[1].Applied, h.Log[2].Applied}; got[0] != 20 || got[1] != 20 || got[2] != check.Never {
		t.Errorf("apply times = %v, want 20ns, 20ns and never", got)
	}
}
