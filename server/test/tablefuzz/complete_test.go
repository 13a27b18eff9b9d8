package tablefuzz

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// notInCommands are the fields of a call that never reach the log.
var notInCommands = []protoreflect.FullName{
	"holdfast.peer.v1.Call.traces", "holdfast.v1.Operation.traceparent", "holdfast.v1.Operation.tracestate", // see TestTraceContextDoesNotAffectCommands
	"holdfast.peer.v1.Identity.token_id",
	"holdfast.v1.ReleaseRequest.refuse_cached", // the node that receives the call checks it (HF-32.18)
	// The leader checks these before it proposes (HF-10.15).
	"holdfast.v1.ExecuteRequest.known_deadline_ms", "holdfast.v1.RenewSessionRequest.known_deadline_ms",
}

// neverSet are the fields of a command that no call can set. A declaration only counts permits (HF-27.10).
var neverSet = []string{"Acquire.GrantOptions.Declaration.Claims.Numbered", "Acquire.GrantOptions.Declaration.Claims.Slots"}

// checklist maps each command, field and enum value to whether a script has produced it.
type checklist map[string]bool

// TestCorpusProducesEveryCommandAndField requires that each command, each field of a command, and each field and enum
// value of a call occurs in a command that the table did not reject. The commands are those of log.proto, which
// TestEveryCommandIsCovered keeps complete.
func TestCorpusProducesEveryCommandAndField(t *testing.T) {
	list := newChecklist()
	for _, input := range corpus(t) {
		run(parse(input), hooks{applied: list.add})
	}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		if !list[name] && !slices.Contains(neverSet, name) {
			t.Errorf("no script produces %s: extend the steps, and add a script to testdata/corpus.txt", name)
		}
	}
}

func newChecklist() checklist {
	list := checklist{}
	commands := (&logv1.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("command").Fields()
	for i := range commands.Len() {
		list["the command "+string(commands.Get(i).Message().Name())] = false
	}
	list.expectMessage((&peerv1.Call{}).ProtoReflect().Descriptor())
	return list
}

func (list checklist) add(call *peerv1.Call, a protoconv.Applied) {
	command := reflect.ValueOf(a.Command).Elem()
	name := command.Type().Name()
	list.expectType(name, command.Type())
	if a.Outcome == lockcmd.Rejected {
		return
	}
	list["the command "+name] = true
	list.addValue(name, command)
	if call != nil {
		list.addMessage(call.ProtoReflect())
	}
}

func (list checklist) expectType(path string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		list.expectType(path, t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() {
				list.expectType(path+"."+field.Name, field.Type)
			}
		}
	default:
		if !list[path] {
			list[path] = false
		}
	}
}

func (list checklist) addValue(path string, v reflect.Value) {
	switch {
	case v.IsZero():
	case v.Kind() == reflect.Pointer:
		list.addValue(path, v.Elem())
	case v.Kind() == reflect.Slice:
		for _, element := range v.Seq2() {
			list.addValue(path, element)
		}
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			list.addValue(path+"."+field.Name, value)
		}
	default:
		list[path] = true
	}
}

func (list checklist) expectMessage(message protoreflect.MessageDescriptor) {
	for fields, i := message.Fields(), 0; i < fields.Len(); i++ {
		field := fields.Get(i)
		if _, listed := list[string(field.FullName())]; listed || slices.Contains(notInCommands, field.FullName()) {
			continue
		}
		list[string(field.FullName())] = false
		if m := field.Message(); m != nil {
			list.expectMessage(m)
		}
		for j := 1; field.Enum() != nil && j < field.Enum().Values().Len(); j++ {
			list[enumKey(field, field.Enum().Values().Get(j).Number())] = false
		}
	}
}

func (list checklist) addMessage(message protoreflect.Message) {
	for field, value := range message.Range {
		list[string(field.FullName())] = true
		switch {
		case field.Message() != nil && field.IsList():
			for i := range value.List().Len() {
				list.addMessage(value.List().Get(i).Message())
			}
		case field.Message() != nil:
			list.addMessage(value.Message())
		case field.Enum() != nil:
			list[enumKey(field, value.Enum())] = true
		}
	}
}

func enumKey(field protoreflect.FieldDescriptor, number protoreflect.EnumNumber) string {
	return string(field.FullName()) + "=" + string(field.Enum().Values().ByNumber(number).Name())
}
