package protoconv

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// forEachCase runs test for every case of a oneof in empty, with a message that has this case set
// to the JSON in examples. A case without an example fails the test.
func forEachCase[M proto.Message](
	t *testing.T, empty M, oneof protoreflect.Name, examples map[string]string, test func(*testing.T, string, M),
) {
	fields := empty.ProtoReflect().Descriptor().Oneofs().ByName(oneof).Fields()
	for i := range fields.Len() {
		name := string(fields.Get(i).Name())
		t.Run(name, func(t *testing.T) {
			example, ok := examples[name]
			if !ok {
				t.Fatal("add an example for this case")
			}
			message := proto.CloneOf(empty)
			if err := protojson.Unmarshal(fmt.Appendf(nil, "{%q:%s}", name, example), message); err != nil {
				t.Fatal(err)
			}
			test(t, name, message)
		})
	}
}

// activeCase returns the name of the field that is set in a oneof, or "".
func activeCase(message proto.Message, oneof protoreflect.Name) string {
	m := message.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().ByName(oneof)); field != nil {
		return string(field.Name())
	}
	return ""
}

// applyOne converts a call with one command and pairs the command with a successful result.
func applyOne(t *testing.T, call *peerv1.Call) Applied {
	t.Helper()
	sender := Sender{Principal: "token:billing", Groups: []string{"group:ci:jobs"}}
	commands, err := Commands(call, sender)
	if err != nil {
		t.Fatal(err)
	}
	// A command that lost its sender would be allowed everything.
	if principal, groups := commands[0].Sender(); principal != sender.Principal || !slices.Equal(groups, sender.Groups) {
		t.Errorf("sender = %q %q, want %v", principal, groups, sender)
	}
	return Applied{Command: commands[0], Result: &lockcmd.Result{Outcome: lockcmd.Done}}
}

func executeCall(operations ...*v1.Operation) *peerv1.Call {
	return &peerv1.Call{Call: &peerv1.Call_Execute{Execute: &v1.ExecuteRequest{SessionId: 1, Operations: operations}}}
}

func TestEveryOperationHasCommandAndResult(t *testing.T) {
	examples := map[string]string{
		"acquire": `{"name":"a"}`,
		"release": `{"grantId":1}`,
		"convert": `{"grantId":1,"mode":"MODE_SHARED"}`,
		"renew":   `{"grantId":1}`,
		"cancel":  `{"requestId":1}`,
	}
	forEachCase(t, &v1.Operation{}, "operation", examples, func(t *testing.T, name string, op *v1.Operation) {
		applied := applyOne(t, executeCall(op))
		if got := applied.Command.Kind(); got != name {
			t.Errorf("command kind = %q, want %q", got, name)
		}
		result := OperationResult(applied, &v1.ClusterRef{ClusterId: "test-cluster"})
		if activeCase(result, "result") != name || !strings.Contains(result.String(), "test-cluster") {
			t.Errorf("got %v, want a %s result with the cluster ID", result, name)
		}
		if _, err := OperationCommand(&v1.Operation{}, Sender{}); !strings.Contains(err.GetLimit(), name) {
			t.Errorf("the error for an empty operation does not list %s: %v", name, err)
		}
	})
}

func TestEveryCallHasCommandAndReply(t *testing.T) {
	examples := map[string]string{
		"execute":         `{"sessionId":1,"operations":[{"acquire":{"name":"a"}}]}`,
		"operation":       `{"acquire":{"name":"a"}}`,
		"abandon":         `{"nonce":"n"}`,
		"record_action":   `{}`,
		"open_session":    `{}`,
		"renew_session":   `{"sessionId":1}`,
		"close_session":   `{"sessionId":1}`,
		"request_release": `{"sessionId":1,"grantId":1}`,
		"clear_tombstone": `{"name":"a","grantId":1}`,
		"freeze":          `{"reason":"repairs"}`,
		"thaw":            `{}`,
		"revoke_grant":    `{"sessionId":1,"grantId":1}`,
		"revoke_session":  `{"sessionId":1}`,
		"set_policy":      `{"policy":{}}`,
		"create_token":    `{"id":"0123456789abcdef","name":"billing","hash":"` + strings.Repeat("A", 43) + `"}`,
		"revoke_token":    `{"id":"0123456789abcdef"}`,

		"end_grace_period": `{}`,
	}
	forEachCase(t, &peerv1.Call{}, "call", examples, func(t *testing.T, want string, call *peerv1.Call) {
		if want == "abandon" {
			want = "operation" // An abandon call returns the result of a cancel operation.
		}
		applied := []Applied{applyOne(t, call)}
		if got := activeCase(Reply(call, applied, nil), "reply"); got != want {
			t.Errorf("reply case = %q, want %q", got, want)
		}
		applied[0].Result = &lockcmd.Result{Outcome: lockcmd.Rejected, Rejection: lockcmd.SessionNotFound}
		if reply := Reply(call, applied, nil); !strings.Contains(reply.String(), "SESSION_NOT_FOUND") {
			t.Errorf("reply to a rejected command = %v, want SESSION_NOT_FOUND", reply)
		}
	})
}

func TestUnknownCasesAreErrors(t *testing.T) {
	if _, err := Commands(&peerv1.Call{}, Sender{}); err.GetReason() != apierror.InvalidArgument {
		t.Errorf("Commands: got %v, want INVALID_ARGUMENT", err)
	}
	applied := Applied{Command: &lockcmd.Bootstrap{}, Result: &lockcmd.Result{}}
	if got := Reply(&peerv1.Call{}, []Applied{applied}, nil); got.GetError().GetReason() != apierror.Internal {
		t.Errorf("Reply: got %v, want INTERNAL", got)
	}
	if got := OperationResult(applied, nil); got.GetError().GetReason() != apierror.Internal {
		t.Errorf("OperationResult: got %v, want INTERNAL", got)
	}
}

func TestBatchConversionDoesNotAllocatePerOperation(t *testing.T) {
	call := executeCall(slices.Repeat([]*v1.Operation{
		{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: "a"}}},
		{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{GrantId: 1}}},
	}, 100)...)
	result := &lockcmd.Result{Grant: lockcmd.GrantInfo{ID: 1, Claims: []lockcmd.Claim{{Name: "a"}}}}
	applied := make([]Applied, 200)
	allocations := testing.AllocsPerRun(10, func() {
		commands, _ := Commands(call, Sender{})
		for i, command := range commands {
			applied[i] = Applied{Command: command, Result: result}
		}
		Reply(call, applied, nil)
	})
	if allocations > 20 {
		t.Errorf("got %v allocations for 200 operations, want at most 20", allocations)
	}
}

// HF-12.2
func TestRequestSizeIsLimited(t *testing.T) {
	req := &v1.AcquireRequest{}
	for i := range maxClaims {
		req.Claims = append(req.Claims, &v1.Claim{Name: fmt.Sprint(i, strings.Repeat("/a", 31))})
	}
	operation := &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: req}}
	for parents := range 9 {
		_, err := Commands(&peerv1.Call{Call: &peerv1.Call_Operation{Operation: operation}}, Sender{})
		if tooLarge := parents == 8; (err != nil) != tooLarge || tooLarge && (err.GetField() != "parents" || err.GetLimit() != "at most 16384") {
			t.Errorf("with %d parents, got the error %v", parents, err)
		}
		req.Parents = append(req.Parents, &v1.GrantRef{GrantId: 1, SessionId: 1})
	}
}
