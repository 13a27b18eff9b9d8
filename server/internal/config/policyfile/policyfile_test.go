package policyfile

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-13.1
func TestEveryIntegerFieldRefusesAPoint(t *testing.T) {
	for list, entry := range map[string]protoreflect.ProtoMessage{"quotas": &holdfastv1.Quota{}, "locks": &holdfastv1.LockPolicy{}} {
		fields := entry.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			if !strings.Contains(field.Kind().String(), "int") {
				continue
			}
			for _, value := range []string{"10.000", `"10.000"`, "1e3"} {
				text := fmt.Sprintf("%s: [{namespace: default, %s: %s}]", list, field.Name(), value)
				want := fmt.Sprintf("%s[0].%s must be an integer in decimal digits, without a point", list, field.Name())
				if _, err := Parse(strings.NewReader(text)); !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("%s: got %v, want %q", text, err, want)
				}
			}
		}
	}
}

// HF-27.11
func TestResizeToZeroIsRefused(t *testing.T) {
	const want = "locks[0].resize must be at least 1"
	_, err := Parse(strings.NewReader("locks: [{namespace: default, prefix: gpus, max_hold: 1.5h, resize: 0}]"))
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
