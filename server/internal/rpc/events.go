package rpc

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

// Events streams what happens to a session. Every node has the same events, so that a stream that
// broke goes on at any other.
func (s sessionService) Events(
	ctx context.Context, r *v1.EventsRequest, stream *connect.ServerStream[v1.EventsResponse],
) error {
	events, err := s.subscribe(ctx, r, stream.Send)
	if err != nil {
		return err
	}
	defer events.from.Close()
	return s.stream(ctx, events.from, events, callBytes)
}

// sessionEvents are the messages of a session's stream.
type sessionEvents struct {
	*Services
	id   locktable.SessionID
	from *watch.Subscription
	send func(*v1.EventsResponse) error
}

// subscribe checks a request and subscribes to what it asks for; that is to be closed.
func (s sessionService) subscribe(
	ctx context.Context, r *v1.EventsRequest, send func(*v1.EventsResponse) error,
) (*sessionEvents, error) {
	var at place
	if invalid := first(at.session(r.GetSessionId()), at.text("cursor", r.GetCursor(), cursorBytesMax)); invalid != nil {
		return nil, connectError(invalid)
	}
	id := locktable.SessionID(r.GetSessionId())
	from, err := s.Watch.Session(id, r.GetCursor())
	if err != nil {
		return nil, s.streamError(ctx, err)
	}
	return &sessionEvents{s.Services, id, from, send}, nil
}

// open sends the state of the session, which must be alive, or its end be among the events that come.
func (e *sessionEvents) open(ctx context.Context) error {
	state, found := e.sessionState(e.id)
	if !found { // it may have been opened a moment ago, at another node
		ctx, cancel := until(ctx, e.stopping)
		defer cancel()
		if err := e.view(ctx, false, func(*locktable.Table) {}); err != nil {
			return err
		}
		if state, found = e.sessionState(e.id); !found {
			return &Failure{e.missingSession(e.id)}
		}
	}
	return e.sendState(state)
}

func (e *sessionEvents) alive() error {
	state, found := e.sessionState(e.id)
	if !found {
		return nil // its end is under way
	}
	return e.sendState(state)
}

func (e *sessionEvents) sendState(state *v1.EventsResponse) error {
	state.Cursor, state.Cluster = e.from.Cursor(), e.clusterRef()
	return e.send(state)
}

// turns are none: somebody waits for these events, and each has one reader.
func (e *sessionEvents) turns() *turns { return nil }

func (e *sessionEvents) item(item *watch.Item) error {
	room := new(eventRoom)
	if err := e.send(room.show(item)); err != nil || item.Event.Kind != locktable.EventSessionEnded {
		return err
	}
	return errLast
}

// eventRoom is the message of an event with what is in it. Each hand-off has one, until it is written.
type eventRoom struct {
	event   v1.EventsResponse
	grant   grantRoom
	stamp   v1.Stamp
	cluster v1.ClusterRef
}

// show shows an event of a session, in place of the last one.
func (r *eventRoom) show(item *watch.Item) *v1.EventsResponse {
	*r = eventRoom{}
	e, out := &item.Event, &r.event
	r.stamp.Index, r.stamp.Offset, r.stamp.TimeMs = e.At.Entry, e.At.Offset, item.Time
	r.cluster.ClusterId, r.cluster.Epoch = item.History.ClusterID, item.History.Epoch
	out.RequestId, out.Outcome, out.Grant = e.Request, outcomes[e.Outcome], r.grant.show(&e.Grant)
	out.Ended, out.Cycle, out.Detail = endReasons[e.Ended], cycle(e.Cycle), e.Detail
	out.Stamp, out.Cursor, out.Cluster = &r.stamp, item.Cursor(), &r.cluster
	switch e.Kind {
	case locktable.EventOutcome:
		out.Kind = v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME
	case locktable.EventSessionEnded:
		out.Kind = v1.SessionEventKind_SESSION_EVENT_KIND_ENDED
	default:
		out.Kind = v1.SessionEventKind_SESSION_EVENT_KIND_LOST
	}
	return out
}

func historyRef(h watch.History) *v1.ClusterRef {
	return &v1.ClusterRef{ClusterId: h.ClusterID, Epoch: h.Epoch}
}

// WatchLocks streams what happens at and below a prefix.
func (s lockService) WatchLocks(
	ctx context.Context, r *v1.WatchLocksRequest, stream *connect.ServerStream[v1.WatchLocksResponse],
) error {
	var at place
	namespace, invalid := at.namespace(r.GetNamespace())
	if invalid := first(
		at.prefix("prefix", r.GetPrefix()), invalid, at.text("cursor", r.GetCursor(), cursorBytesMax),
	); invalid != nil {
		return connectError(invalid)
	}
	subscription, err := s.Watch.Prefix(namespace, r.GetPrefix(), r.GetCursor())
	if err != nil {
		return s.streamError(ctx, err)
	}
	defer subscription.Close()
	return s.stream(ctx, subscription, lockEvents{s.Services, subscription, stream}, callBytes)
}

// lockEvents are the messages of a watch.
type lockEvents struct {
	*Services
	from *watch.Subscription
	to   *connect.ServerStream[v1.WatchLocksResponse]
}

func (e lockEvents) open(context.Context) error { return e.alive() }

func (e lockEvents) alive() error {
	cursor, stamp := e.from.Cursor(), e.now()
	stamp.Index = e.from.Index() // the watcher may be far behind the table
	return e.to.Send(&v1.WatchLocksResponse{
		Kind:    v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS,
		Cursor:  cursor,
		Stamp:   stamp,
		Cluster: e.clusterRef(),
	})
}

func (e lockEvents) turns() *turns { return e.watchers }

func (e lockEvents) item(item *watch.Item) error {
	if out := lockEvent(item); out != nil {
		return e.to.Send(out)
	}
	return nil
}

// lockEvent shows an event of locks; nil if it is none of theirs.
func lockEvent(item *watch.Item) *v1.WatchLocksResponse {
	e := &item.Event
	kind := lockEventKind(e)
	if kind == v1.LockEventKind_LOCK_EVENT_KIND_UNSPECIFIED {
		return nil
	}
	named := e.Claims
	if len(named) == 0 {
		named = e.Grant.Claims
	}
	return &v1.WatchLocksResponse{
		Kind:           kind,
		Claims:         claims(named),
		SessionId:      uint64(e.Session),
		Owner:          e.Owner,
		RequestId:      e.Request,
		GrantId:        int64(e.Grant.ID),
		Token:          int64(e.Grant.Token),
		ParentGrantIds: grantIDs(e.Grant.Parents),
		Outcome:        outcomes[e.Outcome],
		Ended:          endReasons[e.Ended],
		Cycle:          cycle(e.Cycle),
		Detail:         e.Detail,
		Stamp:          stamp(e.At, item.Time),
		Cursor:         item.Cursor(),
		Cluster:        historyRef(item.History),
	}
}

// lockEventKind says in the words of the contract what happened.
func lockEventKind(e *locktable.Event) v1.LockEventKind {
	switch e.Kind {
	case locktable.EventQueued:
		return v1.LockEventKind_LOCK_EVENT_KIND_QUEUED
	case locktable.EventGranted:
		return v1.LockEventKind_LOCK_EVENT_KIND_GRANTED
	case locktable.EventConverted:
		return v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED
	case locktable.EventDeadlock:
		return v1.LockEventKind_LOCK_EVENT_KIND_DEADLOCK
	case locktable.EventOutcome:
		switch {
		case e.Outcome == locktable.Revoked:
			return v1.LockEventKind_LOCK_EVENT_KIND_REVOKED
		case e.Outcome != locktable.Granted:
			return v1.LockEventKind_LOCK_EVENT_KIND_CANCELLED
		case e.Converts != 0:
			return v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED
		}
		return v1.LockEventKind_LOCK_EVENT_KIND_GRANTED
	case locktable.EventGrantEnded:
		return endedKind(e.Ended)
	}
	return v1.LockEventKind_LOCK_EVENT_KIND_UNSPECIFIED
}

// endedKind says in the words of the contract why a grant ended.
func endedKind(reason locktable.EndReason) v1.LockEventKind {
	switch reason {
	case locktable.Released, locktable.Closed:
		return v1.LockEventKind_LOCK_EVENT_KIND_RELEASED
	case locktable.RevokedByOperator, locktable.VictimReleased, locktable.Restored:
		return v1.LockEventKind_LOCK_EVENT_KIND_REVOKED
	}
	return v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED
}
