package scripted

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Message is one request of the SDK, whether it was sent alone or in a batch.
type Message struct {
	Kind        string
	At          time.Duration
	CancelledAt time.Duration // valid if Cancelled

	request  proto.Message
	call     *call
	cluster  *Cluster
	answered bool
}

// Cancelled reports whether the SDK has stopped waiting for the response.
func (m *Message) Cancelled() bool { return m.call.cancelled }

func (m *Message) String() string {
	return fmt.Sprintf("call %d: %s at %s %s", m.call.sent.GetCall(), m.Kind, m.call.node.name, describe(m.request.ProtoReflect()))
}

// requests has a request of each type, by the kind of message.
var requests = map[string][]proto.Message{
	"open": {&v1.OpenSessionRequest{}}, "keep-alive": {&v1.RenewSessionRequest{}}, "close": {&v1.CloseSessionRequest{}},
	"events": {&v1.EventsRequest{}}, "acquire": {&v1.AcquireRequest{}}, "release": {&v1.ReleaseRequest{}},
	"convert": {&v1.ConvertRequest{}}, "renew": {&v1.RenewRequest{}}, "cancel": {&v1.CancelRequest{}},
	"watch": {&v1.WatchLocksRequest{}}, "revoke": {&v1.RevokeGrantRequest{}}, "identify": {&v1.GetLockRequest{}},
	"await-leader": {&v1.AwaitLeaderRequest{}}, "any": nil,
	"read": {&v1.GetLockRequest{}, &v1.ListLocksRequest{}, &v1.ListSessionsRequest{}, &v1.ExplainWaitRequest{}},
}

// commonFields are the fields that every message has, in addition to those of its request.
var commonFields = map[string]func(*Message) string{
	"kind":       func(m *Message) string { return m.Kind },
	"node":       func(m *Message) string { return m.call.node.name },
	"at":         func(m *Message) string { return m.At.String() },
	"batch":      func(m *Message) string { return strconv.Itoa(len(m.call.messages)) },
	"pending":    func(m *Message) string { return strconv.FormatBool(!m.call.ended) },
	"cancelled":  func(m *Message) string { return strconv.FormatBool(m.Cancelled()) },
	"session_id": func(m *Message) string { return strconv.FormatUint(m.sessionID(), 10) },
	"min_epoch":  func(m *Message) string { return m.call.sent.GetHeaders()["holdfast-min-epoch"] },
	"bearer": func(m *Message) string {
		return strings.TrimPrefix(m.call.sent.GetHeaders()["authorization"], "Bearer ")
	},
}

func (m *Message) sessionID() uint64 {
	if r, ok := m.call.request.(interface{ GetSessionId() uint64 }); ok {
		return r.GetSessionId()
	}
	return 0
}

func (m *Message) requestID() uint64 {
	if r, ok := m.request.(interface{ GetRequestId() uint64 }); ok {
		return r.GetRequestId()
	}
	return 0
}

// Field returns the text of a field. The grant_id and token of an acquire are those of the grant that it got.
func (m *Message) Field(path string) (string, error) {
	if get := commonFields[path]; get != nil {
		return get(m), nil
	}
	request := m.request
	if path == "acked" {
		request = m.call.request
	}
	if q, ok := request.(*v1.AcquireRequest); ok {
		g := m.cluster.resultOf(m).GetGrant()
		if g == nil && (path == "grant_id" || path == "token") {
			return "", errors.New("the acquire has no grant")
		}
		switch path {
		case "grant_id":
			return strconv.FormatInt(g.GetId(), 10), nil
		case "token":
			return strconv.FormatInt(g.GetToken(), 10), nil
		case "claims":
			request = &v1.AcquireRequest{Claims: claimsOf(q)}
		}
	}
	return getField(request.ProtoReflect(), path)
}
