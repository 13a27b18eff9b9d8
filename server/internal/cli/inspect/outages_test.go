package inspect

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-20.8
func TestAgesIncludeTheOutagesThatTheySpan(t *testing.T) {
	before, after := &holdfastv1.Holder{Age: durationpb.New(5 * time.Second)}, &holdfastv1.Waiter{Age: durationpb.New(time.Second)}
	lock := &holdfastv1.Lock{Holders: []*holdfastv1.Holder{before}, Waiters: []*holdfastv1.Waiter{after}}
	addOutages(&holdfastv1.GetLockResponse{Lock: lock, Stamp: &holdfastv1.Stamp{TimeMs: 10_000}}, []*holdfastv1.Outage{
		{TimeMs: 4999, Duration: durationpb.New(time.Hour)}, {TimeMs: 5000, Duration: durationpb.New(3 * time.Minute)},
	})
	if before.GetAge().AsDuration() != 185*time.Second || after.GetAge().AsDuration() != time.Second {
		t.Errorf("got %v, want ages of 3m5s and 1s", lock)
	}
}
