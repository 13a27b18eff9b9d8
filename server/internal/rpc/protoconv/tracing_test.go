package protoconv

import (
	"reflect"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Only commands are replicated and deduplicated (HF-22.1).
func TestTraceContextDoesNotAffectCommands(t *testing.T) {
	op := &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a", RequestId: 1}}}
	call := &peerv1.Call{Call: &peerv1.Call_Execute{Execute: &v1.ExecuteRequest{SessionId: 1, Operations: []*v1.Operation{op}}}}
	want, _ := Commands(call, Sender{})
	for _, parent := range []string{"00-00000000000000000000000000000001-0000000000000001-01", "malformed"} {
		op.Traceparent, op.Tracestate = parent, "a=b"
		if got, err := Commands(call, Sender{}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("traceparent %q: got %v, %v; want %v", parent, got, err, want)
		}
	}
}
