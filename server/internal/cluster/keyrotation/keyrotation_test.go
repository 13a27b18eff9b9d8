package keyrotation

import (
	"slices"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-18.7: a shared key is still needed if the operator forgot to update one member's key file.
func TestKeyOfAnyMemberIsNotUnused(t *testing.T) {
	got := unusedKeys([]*v1.MemberEncryption{
		{WrappingKey: "c", ConfiguredKeys: []string{"c", "b", "a"}},
		{WrappingKey: "b", ConfiguredKeys: []string{"b", "a"}},
	})
	if !slices.Equal(got, []string{"a"}) {
		t.Errorf("unused keys: got %q, want only a", got)
	}
}
