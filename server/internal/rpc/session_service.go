package rpc

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// sessionService implements holdfast.v1.SessionService. The methods are documented in
// session.proto.
type sessionService struct{ *Services }

func (s sessionService) OpenSession(ctx context.Context, req *v1.OpenSessionRequest) (*v1.OpenSessionResponse, error) {
	// This node refuses a crowd itself, which saves the leader that work (HF-10.10).
	if delay := s.connectionDelay(); delay >= overload.SessionDelay {
		if refusal := s.router.Load().Begin(guard.Caller(ctx).Principal, 1, delay).RefuseSession(); refusal != nil {
			return nil, apierror.ToConnect(refusal)
		}
	}
	if req.GetNonce() == "" {
		// A nonce makes the request idempotent, so that the router can retry it (HF-7.4).
		req = proto.CloneOf(req)
		req.Nonce = rand.Text()
	}
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_OpenSession{OpenSession: req}})
	return respond(s.Services, reply.GetOpenSession(), err)
}

func (s sessionService) RenewSession(ctx context.Context, req *v1.RenewSessionRequest) (*v1.RenewSessionResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_RenewSession{RenewSession: req}})
	return respond(s.Services, reply.GetRenewSession(), err)
}

func (s sessionService) CloseSession(ctx context.Context, req *v1.CloseSessionRequest) (*v1.CloseSessionResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_CloseSession{CloseSession: req}})
	return respond(s.Services, reply.GetCloseSession(), err)
}

func (s sessionService) ListSessions(ctx context.Context, req *v1.ListSessionsRequest) (*v1.ListSessionsResponse, error) {
	need, namespaceErr := parseSessionScope(req.GetNamespace())
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	after, tokenErr := protoconv.ParseSessionPageToken(req.GetPageToken())
	var queryErr *v1.Error
	if req.GetQuery() != "" {
		queryErr = protoconv.CheckQuery(req.GetQuery())
	}
	if err := cmp.Or(namespaceErr, sizeErr, tokenErr, queryErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, more := &v1.ListSessionsResponse{}, false
	match := search.Matcher(req.GetQuery())
	err := s.readTable(ctx, req.GetStale(), need, resp, func(t *tableView) {
		principal := "" // all principals
		if !t.filter.Visible("") {
			principal = guard.Caller(ctx).Principal
		}
		var sessions []view.SessionView
		sessions, more = view.SessionsOf(t.Table, principal, need.Namespace, after, size)
		for i := range sessions {
			after = sessions[i].ID
			// The caller owns the session or may read its whole namespace, so no metadata is hidden from it.
			metadata, ok := view.MatchSession(t.Table, after, match)
			if ok || strings.Contains(strconv.FormatUint(uint64(after), 10), req.GetQuery()) {
				info := protoconv.Session(&sessions[i], t.Time())
				info.MatchedMetadata, resp.Sessions = metadata, append(resp.Sessions, info)
			}
		}
		resp.Stamp = protoconv.TableStamp(t.Table)
	})
	if err != nil {
		return nil, err
	}
	if page := protoconv.TruncatePage(resp.Sessions); len(page) < len(resp.Sessions) {
		last := page[len(page)-1].GetSessionId()
		resp.Sessions, resp.NextPageToken = page, protoconv.SessionPageToken(last)
	} else if more {
		resp.NextPageToken = protoconv.SessionPageToken(uint64(after))
	}
	resp.Cluster = s.router.ClusterRef()
	return resp, nil
}

// parseSessionScope returns the access that listing a namespace's sessions needs. Only a rule for every
// name in every namespace allows the wildcard.
func parseSessionScope(namespace string) (guard.Requirement, *v1.Error) {
	if namespace == policy.Wildcard {
		return guard.Requirement{Action: policy.Read, Namespace: namespace}, nil
	}
	namespace, err := protoconv.ParseNamespace(namespace)
	return mayReadPartOf(namespace, ""), err
}

// Events streams the events of one session. All nodes produce the same events, so a client can
// resume a broken stream on any node.
func (s sessionService) Events(
	ctx context.Context, req *v1.EventsRequest, stream holdfastv1connect.SessionServiceEventsServerStream,
) error {
	if err := cmp.Or(protoconv.CheckSessionID(req.GetSessionId()), protoconv.CheckCursor(req.GetCursor())); err != nil {
		return apierror.ToConnect(err)
	}
	id := lockcmd.SessionID(req.GetSessionId())
	principal := guard.Caller(ctx).Principal
	release, rejection := s.limits.OpenEvents(principal, id)
	if rejection != nil {
		return apierror.ToConnect(rejection)
	}
	defer release()
	sub, err := s.Watch.Session(id, req.GetCursor())
	if err != nil {
		return s.streamError(ctx, err)
	}
	defer sub.Close()
	need := guard.Requirement{Namespace: s.limits.NamespaceOf(principal, id)} // no action; see admitStream
	// Blocked acquires depend on session events, so these normally need no permit.
	return s.runStream(ctx, need, sub, sessionEventSender{s.Services, id, sub, stream}, nil)
}

// sessionEventSender is the eventSender of an Events stream.
type sessionEventSender struct {
	*Services
	id     lockcmd.SessionID
	sub    *watch.Subscription
	stream holdfastv1connect.SessionServiceEventsServerStream
}

// sendInitial sends the session's state. It fails if the session is not open or belongs to another
// principal, who must not even learn why it ended (HF-15.7).
func (s sessionEventSender) sendInitial(ctx context.Context) error {
	if s.readState() == nil { // The session may be so new that this node has not applied it yet.
		ctx, cancel := s.router.WithStop(ctx)
		defer cancel()
		if err := s.router.WaitLinearizable(ctx); err != nil {
			return apierror.ToConnect(err)
		}
	}
	var state *v1.EventsResponse
	var err *v1.Error
	mayProveRevert := false
	s.Node.View(func(t locktable.Table) {
		if owner, _, known := view.SessionOwner(t, s.id); known && owner != guard.Caller(ctx).Principal {
			err = s.Guard.Deny(ctx, guard.Requirement{}, protoconv.ForeignSessionMessage(s.id))
			return
		}
		state = protoconv.SessionState(t, s.id)
		if state == nil {
			err, mayProveRevert = protoconv.MissingSessionError(t, s.id), t.MayProveRevert(s.id)
		}
	})
	if mayProveRevert { // The client gives the session up after this error, so the log would never see its ID (HF-6.6).
		_, _ = sessionService{s.Services}.RenewSession(ctx, &v1.RenewSessionRequest{SessionId: uint64(s.id)})
	}
	if err != nil {
		return apierror.ToConnect(err)
	}
	if err := s.sendState(state); err != nil {
		return err
	}
	return s.repeatReleaseRequests(ctx)
}

// repeatReleaseRequests sends the pending release requests, whose events the client may have missed
// (HF-28.11). The subscription is already open, so it delivers any later ones.
func (s sessionEventSender) repeatReleaseRequests(ctx context.Context) error {
	w := streamWriterFrom(ctx)
	for after := lockcmd.GrantID(0); ; {
		var page []lockcmd.GrantInfo
		var stamp *v1.Stamp
		s.Node.View(func(t locktable.Table) { page, stamp = view.ReleaseRequests(t, s.id, after), protoconv.TableStamp(t) })
		if len(page) == 0 {
			return nil
		}
		w.startBatch()
		err := s.encodeReleaseRequests(ctx, page, stamp, after != 0)
		if err := cmp.Or(w.flushBatch(), err); err != nil {
			return err
		}
		after = page[len(page)-1].ID
	}
}

func (s sessionEventSender) encodeReleaseRequests(ctx context.Context, page []lockcmd.GrantInfo, stamp *v1.Stamp, isBurst bool) error {
	if isBurst {
		if _, err := s.burstLimiter.AcquireOrTick(ctx, s.streams.current(), nil); err != nil {
			return err
		}
		defer s.burstLimiter.Release()
	}
	for i := range page {
		if err := s.sendState(protoconv.PendingReleaseRequest(&page[i], stamp)); err != nil {
			return err
		}
	}
	return nil
}

func (s sessionEventSender) sendHeartbeat() error {
	if state := s.readState(); state != nil {
		return s.sendState(state)
	}
	return nil // The session has ended, and the subscription is about to deliver that event.
}

func (s sessionEventSender) sendEvent(item *watch.Item, filter redact.Filter) error {
	event := protoconv.SessionEvent(item)
	filter.Response(event)
	if err := s.stream.Send(event); err != nil {
		return err
	}
	if item.Event.Kind == lockcmd.EventSessionEnded {
		return errEndOfStream
	}
	return nil
}

// readState returns the session's state, or nil if it is not open in the local table.
func (s sessionEventSender) readState() (state *v1.EventsResponse) {
	s.Node.View(func(t locktable.Table) { state = protoconv.SessionState(t, s.id) })
	return state
}

func (s sessionEventSender) sendState(state *v1.EventsResponse) error {
	state.Cursor, state.Cluster = s.sub.Cursor(), s.router.ClusterRef()
	return s.stream.Send(state)
}
