package scripted

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/internal/operation"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Response says what the cluster does with a message.
type Response struct {
	Name    string            // ok, granted, queued, hold, refuse, reset, end, an outcome or an error
	Fields  map[string]string // replace those of the default response, or of the error
	PerOp   bool              // an error is the message's result in its batch, instead of failing the batch
	Applied bool              // the message takes effect although the call fails
	Delay   time.Duration     // between the effect and the reply
}

// outcome returns the outcome that the response names, if any.
func (r Response) outcome() v1.Outcome {
	return v1.Outcome(v1.Outcome_value["OUTCOME_"+strings.ToUpper(r.Name)])
}

func (r Response) succeeds() bool { return r.Name == "ok" || r.outcome() != 0 }

func (r Response) failsCall(m *Message) bool {
	return r.Name != "hold" && !r.succeeds() && (!r.PerOp || m.call.batch == nil)
}

// Rule gives a response to the messages that a filter selects.
type Rule struct {
	Text     string
	Filter   Filter
	Response Response
	Skip     int // number of messages to pass over first
	Times    int // 0 means no limit

	used    int
	cleared bool
}

// AddRule adds a rule. Of several rules for a message, the oldest applies.
func (c *Cluster) AddRule(r *Rule) error {
	name := r.Response.Name
	if code, _ := operation.Status(name); code == 0 && r.Response.outcome() == 0 && name == strings.ToUpper(name) {
		return fmt.Errorf("%s is neither an outcome nor an error", name)
	}
	c.rules = append(c.rules, r)
	return nil
}

// ClearRules removes the rules for a kind of message, or all rules if kind is empty.
func (c *Cluster) ClearRules(kind string) error {
	err := errors.New("there is no such rule")
	for _, r := range c.rules {
		if !r.cleared && (kind == "" || kind == r.Filter.kind) {
			r.cleared, err = true, nil
		}
	}
	return err
}

// CheckRules fails if a rule has never applied, because the transcript then tests less than it says.
func (c *Cluster) CheckRules() error {
	if i := slices.IndexFunc(c.rules, func(r *Rule) bool { return r.used == 0 }); i >= 0 {
		return fmt.Errorf("no message matched the rule in %s", c.rules[i].Text)
	}
	return nil
}

func (c *Cluster) responseTo(m *Message) Response {
	for _, r := range c.rules {
		switch {
		case r.cleared || r.Times > 0 && r.used == r.Times || !r.Filter.Matches(m):
		case r.Skip > 0:
			r.Skip--
		default:
			r.used++
			return r.Response
		}
	}
	return Response{Name: "ok"}
}

// Respond answers a message that is held, or ends a stream.
func (c *Cluster) Respond(m *Message, r Response) error {
	if r.Name == "hold" {
		return nil
	}
	if m.answered && (r.succeeds() || !m.call.streaming) {
		return fmt.Errorf("%s already has a response; hold it with a rule", m)
	}
	m.answered = true
	if !r.succeeds() {
		return c.fail(m, r)
	}
	if poll, ok := m.request.(*v1.AwaitLeaderRequest); ok && len(r.Fields) == 0 && m.call.node.name != c.leader && poll.GetAfterTerm() >= c.term {
		m.call.polling = true
		c.after(maxPollTime, func() { c.endPoll(m.call) })
		return nil
	}
	own, common := splitFields(m, r.Fields)
	result, err := c.execute(m, r.outcome(), own)
	if err != nil {
		return err
	}
	if e, failed := result.(*v1.Error); failed {
		c.sendError(m, e, m.call.batch != nil && e.GetReason() == v1.ErrorReason_ERROR_REASON_NOT_HOLDER, r.Delay)
		return nil
	}
	outermost := result
	if batch := m.call.batch; batch != nil {
		outermost = batch
		c.fillBatch(m)
	} else {
		copyFields(result, &v1.ExecuteResponse{Cluster: c.ref(m.call.node)})
	}
	if err := c.setFields(outermost, common); err != nil {
		return err
	}
	c.after(r.Delay, func() {
		c.complete(m, result)
		if m.call.streaming {
			c.continueStream(m)
		}
	})
	return nil
}

// splitFields separates the fields that all messages of a batch have in common.
func splitFields(m *Message, fields map[string]string) (own, common map[string]string) {
	own, common = maps.Clone(fields), map[string]string{}
	for path, text := range fields {
		if root, _, _ := strings.Cut(path, "."); root == "cluster" || m.call.batch != nil && (root == "throttle_time" || root == "deadlines") {
			common[path] = text
			delete(own, path)
		}
	}
	return own, common
}

func (c *Cluster) fillBatch(m *Message) {
	if batch := m.call.batch; batch.GetCluster() == nil {
		batch.Cluster = c.ref(m.call.node)
		if s := c.sessions[m.sessionID()]; s != nil {
			batch.Deadlines = s.deadlines()
		}
	}
}

const maxPollTime = 10 * time.Second

func (c *Cluster) endPoll(k *call) {
	c.finish(k, encoded(&v1.AwaitLeaderResponse{Cluster: c.ref(k.node)}))
}

func (c *Cluster) fail(m *Message, r Response) error {
	if r.Applied {
		if _, err := c.execute(m, 0, nil); err != nil {
			return err
		}
	}
	code, reason := operation.Status(r.Name)
	reply := map[string]*pb.Reply{"refuse": disconnect(pb.Disconnect_DISCONNECT_REFUSED),
		"reset": disconnect(pb.Disconnect_DISCONNECT_RESET), "end": status(&pb.Status{})}[r.Name]
	switch {
	case reason != 0:
		e := &v1.Error{Reason: reason, Message: "scripted " + r.Name}
		if err := c.setFields(e, r.Fields); err != nil {
			return err
		}
		c.sendError(m, e, !r.failsCall(m), r.Delay)
		return nil
	case len(r.Fields) > 0:
		return fmt.Errorf("%s has no fields", r.Name)
	case code != 0:
		reply = status(&pb.Status{Code: code, Message: "scripted " + r.Name})
	case reply == nil:
		return fmt.Errorf("unknown response %s", r.Name)
	}
	c.after(r.Delay, func() { c.finish(m.call, reply) })
	return nil
}

func (c *Cluster) sendError(m *Message, e *v1.Error, perOp bool, delay time.Duration) {
	if perOp {
		c.fillBatch(m)
		c.after(delay, func() { c.complete(m, e) })
		return
	}
	code, _ := operation.Status(strings.TrimPrefix(e.GetReason().String(), "ERROR_REASON_"))
	c.after(delay, func() { c.finish(m.call, status(&pb.Status{Code: code, Message: e.GetMessage(), Error: marshal(e)})) })
}

// execute returns the response to a message or a *v1.Error, and records its effect.
func (c *Cluster) execute(m *Message, outcome v1.Outcome, fields map[string]string) (proto.Message, error) {
	s := c.sessions[m.sessionID()]
	if id := m.sessionID(); id != 0 && m.Kind != "revoke" && m.Kind != "read" {
		if s == nil {
			return &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND, Message: "unknown session"}, nil
		}
		if s.ended != 0 {
			return &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED, Message: "the session has ended", Ended: s.ended}, nil
		}
		if m.Kind != "events" {
			s.deadline = c.clusterTime(s.ttl)
		}
	}
	if s != nil && (m.Kind == "acquire" || m.Kind == "convert") {
		return c.decide(m, s, outcome, fields)
	}
	if outcome != 0 {
		return nil, fmt.Errorf("a message of kind %s has no outcome", m.Kind)
	}
	result := c.defaultResponse(m, s)
	if _, failed := result.(*v1.Error); failed {
		return result, nil
	}
	copyFields(result, &v1.CloseSessionResponse{Stamp: c.nextStamp()})
	return result, c.setFields(result, fields)
}
