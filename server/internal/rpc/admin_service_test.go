package rpc

import (
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// HF-8.5: a report that exceeds the size limit keeps the newest deadlocks.
func TestListDeadlocksKeepsNewest(t *testing.T) {
	t.Parallel()
	const deadlocks = 1000
	s, _ := newTableServices(2*deadlocks+2, func(i int) locktable.Command {
		name := []string{"a", "b", "b", "a"}[min(i, 2+i%2)] + filler(500)
		c := acquireCommand(name, i%2, locktable.X, "").(*locktable.Acquire)
		c.Request = uint64(i + 1)
		return c
	})
	report, err := adminService{s}.ListDeadlocks(t.Context(), &v1.ListDeadlocksRequest{PageSize: deadlocks, Stale: true})
	if size := proto.Size(report); err != nil || size < protoconv.MaxPageBytes*99/100 || size > protoconv.MaxPageBytes*101/100 {
		t.Fatalf("%d deadlocks in %d bytes: %v", len(report.GetDeadlocks()), size, err)
	}
	if newest := report.GetDeadlocks()[0].GetVictim().GetRequestId(); newest != 2*deadlocks+2 {
		t.Errorf("first victim is request %d, want %d", newest, 2*deadlocks+2)
	}
}
