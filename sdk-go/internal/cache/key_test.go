package cache

import (
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// HF-32.8
func TestDifferentRequestsHaveDifferentKeys(t *testing.T) {
	x := func(name string) session.Claim { return session.Claim{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE} }
	s := func(name string) session.Claim { return session.Claim{Name: name, Mode: v1.Mode_MODE_SHARED} }
	seen := map[Key]int{}
	for i, test := range []struct {
		claims    []session.Claim
		metadata  string
		exclusive bool
	}{
		{[]session.Claim{x("a")}, "", true},
		{[]session.Claim{s("a")}, "", false},
		{[]session.Claim{x("a")}, "b", true},
		{[]session.Claim{x("a")}, "1,1,b", true},
		{[]session.Claim{x("a"), x("b")}, "", true},
		{[]session.Claim{x("a"), s("b")}, "", false},
		{[]session.Claim{x("a"), x("b")}, ";", true},
		{[]session.Claim{x("a"), x("b;")}, "", true},
		{[]session.Claim{x("a"), x("b"), x("c")}, "", true},
		{[]session.Claim{x("a"), x("b1,1,c")}, "", true},
	} {
		key, ok := KeyOf(test.claims, &session.Options{Metadata: test.metadata})
		if !ok || key.exclusive != test.exclusive {
			t.Errorf("request %d: eligible = %t, exclusive = %t, want true and %t", i, ok, key.exclusive, test.exclusive)
		}
		if j, found := seen[key]; found {
			t.Errorf("requests %d and %d have the same key", j, i)
		}
		seen[key] = i
	}
}
