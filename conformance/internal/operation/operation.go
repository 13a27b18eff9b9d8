// Package operation splits the calls of the API into operations, under the names that cases and transcripts use.
package operation

import (
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Operation is the request of a call, or one element of a batch.
type Operation struct {
	Kind    string // such as acquire or keep-alive
	Request proto.Message
}

var kindByMethod = map[string]string{"OpenSession": "open", "RenewSession": "keep-alive", "CloseSession": "close",
	"Events": "events", "WatchLocks": "watch", "GetLock": "read", "ListLocks": "read", "ListSessions": "read",
	"ExplainWait": "read", "GetStatus": "read", "ListDeadlocks": "read", "RevokeGrant": "revoke", "AwaitLeader": "await-leader"}

// Split lists the operations of a call. method is the last element of its path.
func Split(method string, request proto.Message) []Operation {
	if e, ok := request.(*v1.ExecuteRequest); ok {
		var ops []Operation
		for _, o := range e.GetOperations() {
			m := o.ProtoReflect()
			if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f != nil {
				ops = append(ops, Operation{string(f.Name()), m.Get(f).Message().Interface()})
			}
		}
		return ops
	}
	if r, ok := request.(*v1.GetLockRequest); ok && r.GetName() == "holdfast/cluster-id" { // HF-11.13
		return []Operation{{"identify", request}}
	}
	kind := kindByMethod[method]
	if kind == "" {
		kind = strings.ToLower(method)
	}
	return []Operation{{kind, request}}
}
