package suite

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
)

// While a driver answers slowly, cases begin one after the other instead of side by side.
func TestACaseIsHeldBackWhileItsDriverIsSlow(t *testing.T) {
	slow, err := driver.Start(context.Background(), "liar", []string{os.Args[0], "liar", "is slow"})
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Kill()
	role := engine.Role{SDK: "liar", Flavor: "sync"}
	r := &run{shared: map[engine.Role]*driver.Driver{role: slow}}
	p := &Performance{cast: []engine.Role{role}}
	if begun := time.Now(); r.prompt(context.Background(), p) {
		t.Errorf("a driver that answers after %s is called prompt", time.Since(begun))
	}
	begun := time.Now()
	r.begin(context.Background(), p) // the first
	if took := time.Since(begun); took >= paceLimit {
		t.Errorf("nothing is under way, and it was held back for %s", took)
	}
	begun = time.Now()
	r.begin(context.Background(), p) // beside the first
	if took := time.Since(begun); took < paceLimit {
		t.Errorf("it was held back for %s only", took)
	}
}
