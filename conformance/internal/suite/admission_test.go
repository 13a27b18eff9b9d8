package suite

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
)

func TestAdmitDelaysCaseWhileDriverIsSlow(t *testing.T) {
	slow, err := driver.Start(context.Background(), "fake", []string{os.Args[0], "fake", "slow"})
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Kill()
	variant := engine.Variant{SDK: "fake", Flavor: "sync"}
	r := &runner{shared: map[engine.Variant]*driver.Driver{variant: slow}}
	run := &CaseRun{assignment: []engine.Variant{variant}}
	if start := time.Now(); r.driversResponsive(context.Background(), run) {
		t.Errorf("driver with a latency of %s was considered responsive", time.Since(start))
	}
	start := time.Now()
	r.admit(context.Background(), run)
	if took := time.Since(start); took >= maxAdmitDelay {
		t.Errorf("first case was delayed by %s although nothing else was running", took)
	}
	start = time.Now()
	r.admit(context.Background(), run) // the first case is still running
	if took := time.Since(start); took < maxAdmitDelay {
		t.Errorf("second case was delayed by only %s", took)
	}
}
