package jsoncodec

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// The output is one line, with 64-bit integers as strings, durations in seconds and enums by name.
func TestMarshalWritesOneCompactLine(t *testing.T) {
	resp := &v1.AcquireResponse{
		Outcome: v1.Outcome_OUTCOME_GRANTED,
		Grant:   &v1.Grant{Id: 7, Token: 7, ExpiresIn: durationpb.New(29_700 * time.Millisecond)},
	}
	got, err := MarshalAppend(nil, resp)
	want := `{"outcome":"OUTCOME_GRANTED","grant":{"id":"7","token":"7","expiresIn":"29.700s"}}` + "\n"
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
