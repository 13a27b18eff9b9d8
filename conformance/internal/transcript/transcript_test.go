package transcript

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// toySDK opens a session for each acquire, and repeats a failed batch after a second. It reports the loss of a
// handle at once if the lock's name is "fragile".
type toySDK struct {
	now, retryAt time.Duration
	calls        uint64
	command      *pb.Command
	session      uint64
	seen         []*pb.Observation
}

func (d *toySDK) Perform(step *pb.Step) (*pb.StepResult, error) {
	d.seen = nil
	switch c := step.GetCommand(); {
	case c.GetAcquire() != nil:
		d.command, d.session = c, 0
		d.send("SessionService/OpenSession", &v1.OpenSessionRequest{Nonce: c.GetAcquire().GetHandle()})
	case c != nil:
		d.report(&pb.Result{Command: c.GetId()})
	case step.GetAdvance() != nil:
		d.now += time.Duration(step.GetAdvance().GetMaxUs()) * time.Microsecond
		if d.retryAt > 0 && d.retryAt <= d.now {
			d.now, d.retryAt = d.retryAt, 0
			d.acquire()
		}
	case step.GetReply() != nil:
		if err := d.receive(step.GetReply()); err != nil {
			return nil, err
		}
	}
	return &pb.StepResult{Observations: d.seen, NowUs: uint64(d.now.Microseconds())}, nil
}

func (d *toySDK) receive(r *pb.Reply) error {
	if r.GetMessage() == nil {
		d.retryAt = d.now + time.Second
		return nil
	}
	if d.session == 0 {
		opened := &v1.OpenSessionResponse{}
		err := proto.Unmarshal(r.GetMessage(), opened)
		d.session = opened.GetSessionId()
		d.acquire()
		return err
	}
	batch := &v1.ExecuteResponse{}
	if err := proto.Unmarshal(r.GetMessage(), batch); err != nil {
		return err
	}
	g := batch.GetResults()[0].GetAcquire().GetGrant()
	if g == nil {
		d.report(&pb.Result{Command: d.command.GetId(), Reason: "HELD"})
		return nil
	}
	d.report(&pb.Result{Command: d.command.GetId(), Handle: &pb.Handle{Held: true, Token: g.GetToken(), GrantId: g.GetId()}})
	if g.GetClaims()[0].GetName() == "fragile" {
		lost := &pb.Event{Kind: pb.EventKind_EVENT_KIND_LOST, Handle: d.command.GetAcquire().GetHandle(), Lost: "expired"}
		d.seen = append(d.seen, &pb.Observation{Observation: &pb.Observation_Report{Report: &pb.Report{Report: &pb.Report_Event{Event: lost}}}})
	}
	return nil
}

func (d *toySDK) acquire() {
	q := &v1.AcquireRequest{Name: d.command.GetAcquire().GetClaims()[0].GetName(), RequestId: 1}
	d.send("LockService/Execute", &v1.ExecuteRequest{SessionId: d.session, Operations: []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: q}}}})
}

func (d *toySDK) send(method string, request proto.Message) {
	d.calls++
	raw, _ := proto.Marshal(request)
	sent := &pb.Sent{Call: d.calls, Node: "n1.test:7480", Method: "/holdfast.v1." + method, Request: raw}
	d.seen = append(d.seen, &pb.Observation{Observation: &pb.Observation_Sent{Sent: sent}})
}

func (d *toySDK) report(r *pb.Result) {
	d.seen = append(d.seen, &pb.Observation{Observation: &pb.Observation_Report{Report: &pb.Report{Report: &pb.Report_Result{Result: r}}}})
}

func TestRunDetectsEachKindOfDeviation(t *testing.T) {
	const retried = "on acquire times=1 -> reset applied\nA: acquire x -> pending $w\nexpect acquire claims=x:X -> sent $m\n"
	for _, tt := range []struct{ steps, wantErr string }{
		{retried + "await $w -> granted token=$m after=1s\ncount acquire -> sent n=2 ids=1", ""},
		{retried + "await $w -> granted", "no result by 10ms"},
		{retried + "await $w -> granted after=2s", "want at least 2s"},
		{retried + "await $w -> granted before=1s", "want less than 1s"},
		{retried + "blocked $w during=999ms", ""},
		{retried + "blocked $w during=1s", "has happened by 1s"},
		{retried + "expect acquire -> sent", "no matching message"},
		{retried + "expect acquire request_id!=$m -> sent within=1m", "no matching message"},
		{retried + "expect acquire at>=1s -> sent within=1m", ""},
		{retried + "start-timer\ncount any -> sent n=0", ""},
		{retried + "count any -> sent max=1", "got 2, want max=1"},
		{retried + "count acquire request=1 -> sent n=0", "has no field request"},
		{retried + "count obtain -> sent n=0", "unknown kind"},
		{retried + "count acquire name=x -> sent n=0", "match claims="},
		{retried + "count acquire claims=x -> sent n=0", "must match"},
		{retried + "count acquire request_id=m -> sent n=0", "must match"},
		{retried + "count acquire wait>5 -> sent n=0", "must match"},
		{retried + "count acquire on_deadlock=ABORT -> sent n=0", "must match"},
		{retried + "count acquire owner==1 -> sent n=0", "not a condition"},
		{retried + "count any node=n4 -> sent n=0", "must match"},
		{retried + "count any kind=obtain -> sent n=0", "must match"},
		{retried + "A: check $w -> held", "has no handle"},
		{retried + "B: cancel $w", "belongs to A"},
		{retried + "A: open ttl=5s", "already open"},
		{retried + "advance -1s", "not a positive duration"},
		{"on release -> NO_QUORM", "neither an outcome nor an error"},
		{"A: acquire x -> granted before=0s", "want less than 0s"},
		{"on acquire -> hold\nA: acquire x -> pending\nexpect acquire -> sent $m\ncount release grant_id=$m -> sent n=0", "has no grant"},
		{retried + "respond $m -> ok", "already has a response"},
		{retried + "await $m -> cancelled", "no cancellation"},
		{"on release -> reset\nA: acquire x -> granted", "no message matched the rule"},
		{"A: acquire x -> pending $w", "want the call to be pending"},
		{"on acquire -> HELD\nA: acquire x -> granted", "got HELD"},
		{"on acquire -> granted grant.token=7\nA: acquire x -> granted token=7", ""},
		{"on acquire -> granted grant.tokn=7\nA: acquire x -> granted", `no field "tokn"`},
		{"on acquire delay=3s -> ok\nA: acquire x -> granted after=3s", ""},
		{"on acquire -> hold\nA: acquire x -> pending $w\nexpect acquire -> sent $m\nrespond $m -> HELD\nawait $w -> HELD", ""},
		{"freeze\nA: acquire x -> pending $w\nblocked $w during=1m\nheal\nawait $w -> granted", ""},
		{"A: acquire fragile -> granted $a", "lost unexpectedly"},
		{"A: acquire fragile -> granted $a\nnever lost $a", "has happened"},
		{"A: acquire fragile -> granted $a\nA: sees $a -> lost reason=revoked", `want "revoked"`},
		{"A: acquire fragile -> granted $a\nA: sees $a -> lost reason=expired", ""},
		{"A: acquire x -> granted $a\nA: acquire y -> granted $b\nassert $a.token > $b.token", "is false"},
	} {
		text := "area: a\ntranscripts:\n- name: n\n  clauses: [HF-1.1]\n  steps:\n  - " + strings.ReplaceAll(tt.steps, "\n", "\n  - ")
		parsed, err := scenario.Parse("a.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		_, err = Run(&toySDK{}, parsed[0], "sync")
		if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%s\ngot error %v, want %q", tt.steps, err, tt.wantErr)
		}
	}
}
