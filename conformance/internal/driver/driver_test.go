package driver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// A full pipe kept the whole run waiting, for good.
func TestADriverThatDoesNotReadIsEnded(t *testing.T) {
	defer func(usual time.Duration) { writeLimit = usual }(writeLimit)
	writeLimit = 10 * time.Millisecond
	p, err := proc.Start("deaf", []string{"sleep", "600"}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	deaf := &Driver{process: p, pending: map[uint64]*Pending{}}
	long := &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: strings.Repeat("a", 2<<20)}}}
	if _, err := deaf.Call(t.Context(), long); !errors.Is(err, ErrGone) || deaf.Fault() == nil {
		t.Errorf("got %v, and its fault is %v", err, deaf.Fault())
	}
	<-p.Exited()
}
