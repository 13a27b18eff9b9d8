package engine

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

var workKinds = map[string]pb.WorkKind{"group": pb.WorkKind_WORK_KIND_GROUP, "lead": pb.WorkKind_WORK_KIND_LEAD,
	"under": pb.WorkKind_WORK_KIND_UNDER}

// startWork executes a group, lead or under step.
func (ex *execution) startWork(a *actor, s *scenario.Step) error {
	name, err := ex.expand(s.Args[0])
	if err != nil {
		return err
	}
	w := &pb.Work{Client: a.client, Kind: workKinds[s.Verb], Name: name, Value: s.Opt("meta"), Reenter: s.Opt("reenter"),
		LingerMs: uint32(scenario.Duration(s.Opt("linger")).Milliseconds())}
	if s.Verb == "group" {
		partitions, err := strconv.ParseUint(s.Args[1], 10, 32)
		if err != nil {
			return err
		}
		w.Partitions = uint32(partitions)
	}
	v := ex.newValue(a, s)
	offset := ex.history.Len()
	v.pending = a.driver.SendWith(&pb.Command{Action: &pb.Command_Work{Work: w}}, func(e *pb.Event) {
		if s.Verb != "under" { // functions under one grant do not exclude each other
			ex.functions.Record(a.name, name, e.GetRow())
		}
		v.addEvent(e)
	})
	return ex.awaitOrBind(a, v, s, offset)
}

// bindGrant binds a variable to the grant whose token a row reports.
func (ex *execution) bindGrant(ctx context.Context, name string, r *pb.Row) error {
	token := r.GetCells()["token"]
	e := ex.history.Find(ctx, 0, func(e *v1.WatchLocksResponse) bool {
		return e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_GRANTED && strconv.FormatInt(e.GetToken(), 10) == token
	})
	if e == nil {
		return fmt.Errorf("the server never issued token %q", token)
	}
	ex.bind(name, &value{state: &pb.Handle{Token: e.GetToken(), GrantId: e.GetGrantId(), SessionId: e.GetSessionId()},
		changed: make(chan struct{})})
	return nil
}

// proclaim changes the value of the election behind a campaign's handle or a lead step.
func (ex *execution) proclaim(a *actor, s *scenario.Step) error {
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	if v.actor != a {
		return fmt.Errorf("%s is not a campaign or lead of %s", s.Args[0], a.name)
	}
	p := &pb.Proclaim{Handle: v.handle, Value: s.Args[1]}
	if v.step.Verb == "lead" {
		p.Handle, p.Command = "", v.pending.ID
	}
	start := time.Now()
	r, err := ex.call(a, &pb.Command{Action: &pb.Command_Proclaim{Proclaim: p}})
	if err != nil {
		return err
	}
	return ex.checkResult(a, r, time.Since(start), s.Want)
}
