package output

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestJSONListEqualsTheWholeResponse(t *testing.T) {
	for _, token := range []string{"", "next"} {
		for n := range 4 {
			locks := slices.Repeat([]*holdfastv1.Lock{{Name: `a"<é`}}, n)
			var got, want strings.Builder
			list := NewJSONList(&got, "locks")
			for _, err := range []error{
				AppendJSON(list, locks[:n/2]), AppendJSON(list, locks[n/2:]), list.Close(&holdfastv1.ListLocksResponse{NextPageToken: token}),
				PrintJSON(&want, &holdfastv1.ListLocksResponse{Locks: locks, NextPageToken: token}),
			} {
				if err != nil {
					t.Fatal(err)
				}
			}
			if got.String() != want.String() {
				t.Errorf("got %s, want %s", &got, &want)
			}
		}
	}
}

func TestAbortedJSONListIsInvalid(t *testing.T) {
	var got strings.Builder
	list := NewJSONList(&got, "locks")
	err := AppendJSON(list, []*holdfastv1.Lock{{Name: "a"}})
	list.Abort()
	if err != nil || json.Valid([]byte(got.String())) || !strings.HasSuffix(got.String(), "\n") {
		t.Errorf("got %q, %v; want a line that is not JSON", &got, err)
	}
}
