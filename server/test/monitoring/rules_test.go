package monitoring

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

type rule struct {
	Alert, Expr         string // Alert is empty for a recording rule
	Labels, Annotations map[string]string
}

func loadRules(t *testing.T) (rules []rule) {
	for _, file := range load[struct{ Groups []struct{ Rules []rule } }](t, "rules/*.yml") {
		for _, group := range file.Groups {
			rules = append(rules, group.Rules...)
		}
	}
	return rules
}

func loadAlerts(t *testing.T) []rule {
	return slices.DeleteFunc(loadRules(t), func(r rule) bool { return r.Alert == "" })
}

// ruleTest is a test case in the format of promtool.
type ruleTest struct {
	Name   string
	Inputs []struct{ Series string } `yaml:"input_series"`
	Checks []struct {
		Expr    string
		Samples []struct{ Labels string } `yaml:"exp_samples"`
	} `yaml:"promql_expr_test"`
}

// coversBothStates reports whether the case has a healthy cluster, and expects the alert that it is
// named after to fire, but not for that cluster.
func (r ruleTest) coversBothStates() (covers bool) {
	const healthy = `cluster="healthy"`
	for _, c := range r.Checks {
		covers = covers || strings.Contains(c.Expr, strconv.Quote(r.Name)) && len(c.Samples) == 1 && !strings.Contains(c.Samples[0].Labels, healthy)
	}
	return covers && slices.ContainsFunc(r.Inputs, func(in struct{ Series string }) bool { return strings.Contains(in.Series, healthy) })
}

func TestEveryAlertFiresOnlyForTheFailingCluster(t *testing.T) {
	t.Parallel()
	covered := map[string]bool{}
	for path, file := range load[struct{ Tests []ruleTest }](t, "tests/*.yml") {
		t.Run(filepath.Base(path), func(t *testing.T) { run(t, exec.Command(program(t, "promtool"), "test", "rules", path)) })
		for _, test := range file.Tests {
			covered[test.Name] = test.coversBothStates()
		}
	}
	for _, r := range loadAlerts(t) {
		if !covered[r.Alert] {
			t.Errorf("%s needs a test case with its name, a failing cluster and a healthy one", r.Alert)
		}
	}
}

func TestEveryAlertHasARunbook(t *testing.T) {
	entries := map[string]string{}
	for _, entry := range strings.Split(readFile(t, docsDir+"guides/runbooks.md"), "\n### ")[1:] {
		name, text, _ := strings.Cut(entry, "\n\n")
		entries[name] = strings.ToLower(text)
	}
	for _, r := range loadAlerts(t) {
		severity := r.Labels["severity"]
		if !slices.Contains([]string{"critical", "warning", "info"}, severity) || r.Annotations["summary"] == "" {
			t.Errorf("%s needs a summary, and the severity critical, warning or info", r.Alert)
		}
		if got, want := r.Annotations["runbook_url"], "/docs/guides/runbooks.md#"+strings.ToLower(r.Alert); !strings.HasSuffix(got, want) {
			t.Errorf("%s: runbook_url is %q, want the suffix %q", r.Alert, got, want)
		}
		if text := entries[r.Alert]; !strings.HasPrefix(text, "**"+severity) || !strings.Contains(text, "```sh") {
			t.Errorf("%s needs a runbook entry that starts with its severity and has a command", r.Alert)
		}
		delete(entries, r.Alert)
	}
	for name := range entries {
		t.Errorf("the runbook entry %s has no alert", name)
	}
}

// With --help, the CLI parses the command and its flags without running it.
func TestRunbookCommandsExist(t *testing.T) {
	t.Parallel()
	lines := regexp.MustCompile(`(?m)^holdfast [^#\n]+`).FindAllString(readFile(t, docsDir+"guides/runbooks.md"), -1)
	if len(lines) == 0 {
		t.Fatal("the runbooks have no commands")
	}
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		help := run(t, exec.Command(binary, append(strings.Fields(line)[1:], "--help")...))
		if strings.Contains(help, "[command]") { // the help of a parent command
			t.Errorf("%q is not a command:\n%s", line, help)
		}
	}
}
