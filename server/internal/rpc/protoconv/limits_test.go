package protoconv

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// HF-10.6: without a range, the error for an undecodable duration would have no reason.
func TestEveryDurationInARequestHasARange(t *testing.T) {
	visited := map[protoreflect.FullName]bool{}
	var visit func(protoreflect.MessageDescriptor)
	visit = func(message protoreflect.MessageDescriptor) {
		if message == nil || visited[message.FullName()] {
			return
		}
		visited[message.FullName()] = true
		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			if field.Message() != nil && field.Message().FullName() == "google.protobuf.Duration" && DurationRangeOf(field).Reason == 0 {
				t.Errorf("%s has no range", field.FullName())
			}
			visit(field.Message())
		}
	}
	protoregistry.GlobalTypes.RangeMessages(func(message protoreflect.MessageType) bool {
		if d := message.Descriptor(); d.ParentFile().Package() == "holdfast.v1" && strings.HasSuffix(string(d.Name()), "Request") {
			visit(d)
		}
		return true
	})
	if !visited["holdfast.v1.LockPolicy"] {
		t.Error("nested messages were not visited")
	}
}
