package scripted

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const heartbeatInterval = 10 * time.Second

// firstEvent returns the first message of a session's event stream.
func (c *Cluster) firstEvent(s *session, q *v1.EventsRequest) *v1.EventsResponse {
	e := c.state(s)
	if q.GetCursor() != "" {
		e.Cursor = q.GetCursor()
	}
	return e
}

func (c *Cluster) state(s *session) *v1.EventsResponse {
	return &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_STATE, Deadlines: s.deadlines(),
		Cursor: strconv.Itoa(len(s.events)), Stamp: c.nextStamp()}
}

func (c *Cluster) progress() *v1.WatchLocksResponse {
	return &v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Stamp: c.nextStamp(), Cursor: strconv.FormatUint(c.index, 10)}
}

// continueStream follows the first message of a stream with the events after its cursor, and with heartbeats.
func (c *Cluster) continueStream(m *Message) {
	if q, ok := m.request.(*v1.EventsRequest); ok {
		if cursor, err := strconv.Atoi(q.GetCursor()); err == nil {
			events := c.sessions[q.GetSessionId()].events
			for _, e := range events[min(cursor, len(events)):] {
				c.pushItem(m.call, e)
			}
		}
	}
	c.scheduleHeartbeat(m)
}

func (c *Cluster) scheduleHeartbeat(m *Message) {
	c.after(heartbeatInterval, func() {
		if m.call.finished {
			return
		}
		if s := c.sessions[m.sessionID()]; s != nil {
			c.pushItem(m.call, c.state(s))
		} else {
			c.pushItem(m.call, c.progress())
		}
		c.scheduleHeartbeat(m)
	})
}

func (c *Cluster) pushItem(k *call, item proto.Message) {
	item = copyFields(proto.Clone(item), &v1.ExecuteResponse{Cluster: c.ref(k.node)})
	c.push(k, encoded(item))
}

// publish sends an event on the session's open streams, and keeps it for those that resume from a cursor.
func (c *Cluster) publish(s *session, e *v1.EventsResponse) {
	s.events = append(s.events, e)
	e.Cursor, e.Stamp = strconv.Itoa(len(s.events)), c.nextStamp()
	for _, k := range c.calls {
		if q, ok := k.request.(*v1.EventsRequest); ok && k.streaming && q.GetSessionId() == s.id {
			c.pushItem(k, e)
			if e.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_ENDED {
				c.finish(k, status(&pb.Status{}))
			}
		}
	}
}

// SendOutcome gives an acquire or conversion its final outcome, and sends that as an event unless it is missed.
func (c *Cluster) SendOutcome(m *Message, r Response, missed bool) error {
	s := c.sessions[m.sessionID()]
	if s == nil || m.Kind != "acquire" && m.Kind != "convert" {
		return fmt.Errorf("%s is not an acquire or conversion", m)
	}
	if r.outcome() == 0 {
		return fmt.Errorf("%s is not an outcome", r.Name)
	}
	if earlier := c.resultOf(m); isFinal(earlier) && earlier.GetOutcome() != r.outcome() {
		return fmt.Errorf("the request already has the outcome %s", earlier.GetOutcome())
	}
	result, err := c.decide(m, s, r.outcome(), r.Fields)
	if err != nil || missed {
		return err
	}
	c.publish(s, copyFields(&v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME, RequestId: m.requestID()}, result))
	return nil
}

// SendAboutGrant ends a grant (lost), asks for its release (release-requested) or ends its session (ended), and
// sends that as an event unless it is missed.
func (c *Cluster) SendAboutGrant(id int64, r Response, missed bool) error {
	g := c.grants[id]
	if g == nil {
		return fmt.Errorf("there is no grant %d", id)
	}
	e := &v1.EventsResponse{Ended: v1.EndReason_END_REASON_REVOKED, Grant: c.view(g)}
	switch r.Name {
	case "lost":
		e.Kind, g.ended = v1.SessionEventKind_SESSION_EVENT_KIND_LOST, true
	case "ended":
		e.Kind, e.Grant = v1.SessionEventKind_SESSION_EVENT_KIND_ENDED, nil
	case "release-requested":
		e.Kind, e.Ended = v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED, 0
		g.state.ReleaseRequested = &v1.ReleaseNotice{Cause: v1.ReleaseCause_RELEASE_CAUSE_CONTENTION}
		if err := c.setFields(g.state.GetReleaseRequested(), r.Fields); err != nil {
			return err
		}
		e.Grant, r.Fields = c.view(g), nil
	}
	if err := c.setFields(e, r.Fields); err != nil {
		return err
	}
	if r.Name == "ended" {
		g.session.ended = e.GetEnded()
	}
	if !missed {
		c.publish(g.session, e)
	}
	return nil
}

// SendItem sends a message with the given fields on an open stream.
func (c *Cluster) SendItem(m *Message, fields map[string]string) error {
	if !m.call.streaming || m.call.finished {
		return errors.New("the message is not an open stream")
	}
	item := copyFields(newMessage(m.call.method.Output()),
		&v1.EventsResponse{Cluster: c.ref(m.call.node), Stamp: c.nextStamp(), Cursor: strconv.FormatUint(c.index, 10)})
	if err := c.setFields(item, fields); err != nil {
		return err
	}
	c.push(m.call, encoded(item))
	return nil
}
