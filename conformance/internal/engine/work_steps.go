package engine

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// startWork executes a group, lead or under step.
func (ex *execution) startWork(a *actor, s *scenario.Step) error {
	name, err := ex.expand(s.Args[0])
	if err != nil {
		return err
	}
	c, err := command.Work(s, a.client, name)
	if err != nil {
		return err
	}
	v := ex.newValue(a, s)
	offset := ex.history.Len()
	v.pending = a.driver.SendWith(c, func(e *pb.Event) {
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
