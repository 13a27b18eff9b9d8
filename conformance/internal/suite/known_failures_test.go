package suite

import (
	"bytes"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holdfast-dev/holdfast/conformance"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
)

func TestReadKnownFailures(t *testing.T) {
	dir := fstest.MapFS{
		"go.txt":  {Data: []byte("# a comment\n\nwait/x  # because\n")},
		"bad.txt": {Data: []byte("wait/x\n")},
	}
	known, err := ReadKnownFailures(dir, "go")
	if err != nil || len(known) != 1 || known["wait/x"] != "because" {
		t.Errorf("ReadKnownFailures() = %v, %v; want one entry", known, err)
	}
	if known, err := ReadKnownFailures(dir, "other"); err != nil || len(known) != 0 {
		t.Errorf("without a list: %v, %v", known, err)
	}
	if _, err := ReadKnownFailures(dir, "bad"); err == nil || !strings.Contains(err.Error(), "wait/x has no reason") {
		t.Errorf("without a reason: %v", err)
	}
}

func finishedRun(id string, status Status, variants ...engine.Variant) *CaseRun {
	return &CaseRun{ID: id, Status: status, assignment: variants, unsupportedBy: engine.Variant{SDK: "java", Flavor: "lock"}}
}

func TestKnownFailuresMustFail(t *testing.T) {
	g, python := engine.Variant{SDK: "go", Flavor: "sync"}, engine.Variant{SDK: "python", Flavor: "sync"}
	r := &runner{cfg: Config{KnownFailures: map[string]KnownFailures{"go": {"a/passes": "x", "a/fails": "x", "a/elsewhere": "x"}}},
		report: &Report{SDKs: []string{"go", "python"}, Runs: []*CaseRun{
			finishedRun("a/passes", Passed, g), finishedRun("a/fails", KnownFailed, g, python), finishedRun("a/elsewhere", Passed, python)}}}
	r.checkKnownFailures()
	if len(r.report.Errors) != 1 || !strings.Contains(r.report.Errors[0], "go passes a/passes") {
		t.Errorf("errors = %q, want one for a/passes", r.report.Errors)
	}
	if r.report.OK() {
		t.Error("report is OK despite a stale known failure")
	}
	if !r.isKnownFailure(finishedRun("a/fails", Failed, python, g)) || r.isKnownFailure(finishedRun("a/fails", Failed, python)) {
		t.Error("a known failure must apply exactly to the runs that use its SDK")
	}
}

func TestCaseUnsupportedByAllFlavorsFails(t *testing.T) {
	lock, sync := engine.Variant{SDK: "java", Flavor: "lock"}, engine.Variant{SDK: "java", Flavor: "sync"}
	covered, uncovered := finishedRun("a/one", Unsupported, lock), finishedRun("a/other", Unsupported, lock)
	other := engine.Variant{SDK: "go", Flavor: "sync"}
	wrongActor := finishedRun("a/two", Unsupported, other, lock)
	r := &runner{cfg: Config{Console: &bytes.Buffer{}}, report: &Report{SDKs: []string{"java"},
		Runs: []*CaseRun{covered, uncovered, finishedRun("a/one", Passed, sync), wrongActor, finishedRun("a/two", Passed, sync, other)}}}
	r.checkUnsupported()
	if covered.Status != Unsupported || uncovered.Status != Failed || wrongActor.Status != Failed {
		t.Errorf("statuses = %s, %s, %s; want unsupported, failed, failed", covered.Status, uncovered.Status, wrongActor.Status)
	}
}

// Adding a known failure for one of our own SDKs requires a deliberate change to this test.
func TestBuiltInKnownFailuresAreEmpty(t *testing.T) {
	for _, sdk := range []string{"go", "python", "java", "ts"} {
		known, err := ReadKnownFailures(conformance.KnownFailing(), sdk)
		if err != nil || len(known) > 0 {
			t.Errorf("%s: known failures = %v, %v; want none", sdk, known, err)
		}
	}
}
