package report

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/internal/suite"
)

func TestWrite(t *testing.T) {
	r := &suite.Report{SDKs: []string{"go"}, Versions: []string{"go 1 (sync)"}, Runs: []*suite.CaseRun{
		{ID: "wait/good", Area: "wait", Name: "good", Clauses: []string{"HF-4.7"}, Nodes: 1, Actors: []string{"A=go/sync"}, Status: suite.Passed},
		{ID: "wait/bad", Area: "wait", Name: "bad", Nodes: 3, Actors: []string{"A=go/sync"}, Status: suite.Failed,
			Failure: "it should <wait>\nmore", Steps: []string{"A: acquire"}, Wire: []string{"A -> n1 Execute"}, History: []string{"granted"}},
		{ID: "wait/soon", Area: "wait", Name: "soon", Status: suite.KnownFailed, Failure: "x"},
	}}
	dir := filepath.Join(t.TempDir(), "out")
	if err := Write(dir, r); err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	html := read("index.html")
	for _, want := range []string{"it should &lt;wait&gt;", "A -&gt; n1 Execute", "granted", "HF-4.7", "1 known to fail"} {
		if !strings.Contains(html, want) {
			t.Errorf("index.html does not contain %q", want)
		}
	}
	var junit testsuites
	if err := xml.Unmarshal([]byte(read("junit.xml")), &junit); err != nil {
		t.Fatal(err)
	}
	if s := junit.Suites[0]; junit.Tests != 3 || junit.Failures != 1 || s.Skipped != 1 || s.Cases[1].Failure.Message != "it should <wait>" {
		t.Errorf("unexpected JUnit report: %+v", junit)
	}
	var decoded suite.Report
	if err := json.Unmarshal([]byte(read("results.json")), &decoded); err != nil || len(decoded.Runs) != 3 {
		t.Errorf("results.json does not contain 3 runs (error: %v)", err)
	}
}
