package driver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/proc"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// A full stdin pipe must not block the run forever.
func TestDriverIsKilledIfItStopsReading(t *testing.T) {
	defer func(original time.Duration) { writeTimeout = original }(writeTimeout)
	writeTimeout = 10 * time.Millisecond
	p, err := proc.Start("stuck", []string{"sleep", "600"}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	stuck := &Driver{process: p, pending: map[uint64]*Pending{}}
	long := &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: strings.Repeat("a", 2<<20)}}}
	if _, err := stuck.Call(t.Context(), long); !errors.Is(err, ErrExited) || stuck.ProtocolError() == nil {
		t.Errorf("Call() = %v, ProtocolError() = %v; want ErrExited and a protocol error", err, stuck.ProtocolError())
	}
	<-p.Exited()
}
