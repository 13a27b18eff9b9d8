package suite

import (
	"bytes"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holdfast-dev/holdfast/conformance"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
)

func TestAListOfKnownFailures(t *testing.T) {
	dir := fstest.MapFS{
		"go.txt":  {Data: []byte("# a comment\n\nwait/x  # because\n")},
		"bad.txt": {Data: []byte("wait/x\n")},
	}
	known, err := ReadKnown(dir, "go")
	if err != nil || len(known) != 1 || known["wait/x"] != "because" {
		t.Errorf("%v, %v", known, err)
	}
	if known, err := ReadKnown(dir, "other"); err != nil || len(known) != 0 {
		t.Errorf("without a list: %v, %v", known, err)
	}
	if _, err := ReadKnown(dir, "bad"); err == nil || !strings.Contains(err.Error(), "wait/x has no reason") {
		t.Errorf("without a reason: %v", err)
	}
}

func played(id string, status Status, roles ...engine.Role) *Performance {
	return &Performance{ID: id, Status: status, cast: roles, refused: engine.Role{SDK: "java", Flavor: "lock"}}
}

// What passes has to leave the list; what fails may stay.
func TestKnownFailuresMustFail(t *testing.T) {
	g, p := engine.Role{SDK: "go", Flavor: "sync"}, engine.Role{SDK: "python", Flavor: "sync"}
	r := &run{cfg: Config{Known: map[string]Known{"go": {"a/passes": "x", "a/fails": "x", "a/elsewhere": "x"}}},
		report: &Report{SDKs: []string{"go", "python"}, Performances: []*Performance{
			played("a/passes", Passed, g), played("a/fails", KnownFailed, g, p), played("a/elsewhere", Passed, p)}}}
	r.checkKnown()
	if len(r.report.Faults) != 1 || !strings.Contains(r.report.Faults[0], "go passes a/passes") {
		t.Errorf("%q", r.report.Faults)
	}
	if r.report.OK() {
		t.Error("all is well though a list is not up to date")
	}
	if !r.known(played("a/fails", Failed, p, g)) || r.known(played("a/fails", Failed, p)) {
		t.Error("known is of the SDKs in the cast")
	}
}

// A flavour may pass where another one of the same SDK can do it, and not otherwise.
func TestWhatNoFlavourCanDoIsAFailure(t *testing.T) {
	lock, sync := engine.Role{SDK: "java", Flavor: "lock"}, engine.Role{SDK: "java", Flavor: "sync"}
	excused, not := played("a/one", Unsupported, lock), played("a/other", Unsupported, lock)
	other := engine.Role{SDK: "go", Flavor: "sync"}
	inThatPart := played("a/two", Unsupported, other, lock)
	r := &run{cfg: Config{Console: &bytes.Buffer{}}, report: &Report{SDKs: []string{"java"},
		Performances: []*Performance{excused, not, played("a/one", Passed, sync), inThatPart, played("a/two", Passed, sync, other)}}}
	r.checkRefusals()
	if excused.Status != Unsupported || not.Status != Failed || inThatPart.Status != Failed {
		t.Errorf("%s, %s and %s", excused.Status, not.Status, inThatPart.Status)
	}
}

// Nothing is known to fail. An entry is a debt, and this test is where it is taken up and paid back.
func TestNothingIsKnownToFail(t *testing.T) {
	for _, sdk := range []string{"go", "python", "java", "ts"} {
		known, err := ReadKnown(conformance.KnownFailing(), sdk)
		if err != nil || len(known) > 0 {
			t.Errorf("%s: %v, %v", sdk, known, err)
		}
	}
}
