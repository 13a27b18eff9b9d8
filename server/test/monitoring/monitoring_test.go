package monitoring

import (
	"bytes"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// selector matches a metric name and its label matchers.
var selector = regexp.MustCompile(`\b(up\b|(cluster:|holdfast_|process_|go_)[\w:]+)(\{[^}]*\})?`)

func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	s := startStack(t, c)
	// The first round creates the series, and the second gives them a rate.
	c.exercise(t)
	s.waitForData(t, `sum(holdfast_ready) == 3`, `holdfast_connection_handshake_failures_total == 1`,
		`holdfast_redis_proxy_commands_total{result="unavailable"} == 1`)
	c.exercise(t)

	t.Run("dashboards have data", func(t *testing.T) { testDashboards(t, s) })
	t.Run("rules use existing series", func(t *testing.T) { testRules(t, s) })
	t.Run("reference matches the nodes", func(t *testing.T) { testReference(t, c) })
	t.Run("resources are measured", func(t *testing.T) {
		s.waitForData(t,
			`sum(holdfast_connection_handshake_failures_total) == 2`,
			`holdfast_connection_attempts_total > 20 and holdfast_connections < 5`,
			`count(holdfast_network_sent_bytes_total{port="peer"} > 0 and holdfast_network_received_bytes_total > 0) == 3`,
			`holdfast_network_sent_bytes_total{port="client"} > 0 and holdfast_network_received_bytes_total > 0`,
			`holdfast_disk_available_bytes > 0 <= holdfast_disk_size_bytes`,
			`max(holdfast_state_hash_mismatches_total) == 0`)
	})
	t.Run("a failing Redis proxy is noticed, and is not a node", func(t *testing.T) {
		s.waitForData(t, `last_over_time(ALERTS{alertname="HoldfastRedisProxyFailing", cluster="production"}[1h])`, `count(up{job="holdfast"}) == 3`)
	})
	t.Run("lost quorum pages", func(t *testing.T) { testLostQuorum(t, c, s) })
}

func testDashboards(t *testing.T, s *stack) {
	type dashboard struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct {
			List []struct{ Type, Query string }
		}
	}
	expand := strings.NewReplacer("$cluster", "production", "$__rate_interval", "5m").Replace
	labelValues := regexp.MustCompile(`^label_values\((.+)\}, (\w+)\)$`)
	var queries []string
	for path, d := range load[dashboard](t, "dashboards/*.json") {
		for _, variable := range d.Templating.List {
			if variable.Type == "query" {
				queries = append(queries, labelValues.ReplaceAllString(variable.Query, `$1, $2!=""}`))
			}
		}
		for _, panel := range d.Panels {
			for _, target := range panel.Targets {
				queries = append(queries, expand(target.Expr))
				for _, series := range selector.FindAllString(target.Expr, -1) {
					queries = append(queries, expand(series)) // "or" could hide a missing operand
					if !strings.Contains(series, `cluster="$cluster"`) {
						t.Errorf("%s: %s is not limited to the selected cluster", path, series)
					}
				}
			}
		}
	}
	s.waitForData(t, queries...)
}

func testRules(t *testing.T, s *stack) {
	var series []string
	for _, r := range loadRules(t) {
		found := selector.FindAllString(r.Expr, -1)
		if len(found) == 0 {
			t.Errorf("no known metric in %s", r.Expr)
		}
		series = append(series, found...)
		s.query(t, r.Expr) // fails on an error such as many-to-many matching
	}
	s.waitForData(t, series...)
}

func testReference(t *testing.T, c cluster) {
	exported := map[string]string{}                                                   // type by name
	clients := map[string]*http.Client{"http://" + c.proxy.admin: http.DefaultClient} // by admin URL
	for _, n := range c.Nodes {
		clients[n.AdminURL] = c.AdminClient()
	}
	for url, client := range clients {
		body, err := get(client, url+"/metrics")
		check(t, err)
		promlint := exec.Command(program(t, "promtool"), "check", "metrics")
		promlint.Stdin = bytes.NewReader(body)
		run(t, promlint)
		for line := range strings.Lines(string(body)) {
			if fields := strings.Fields(line); strings.HasPrefix(line, "# TYPE ") {
				exported[fields[2]] = fields[3]
			}
			if strings.Contains(line, canary) {
				t.Errorf("a client chose a label value: %s", line)
			}
		}
	}
	reference := readFile(t, docsDir+"reference/metrics.md")
	for name, kind := range exported {
		if strings.HasPrefix(name, "holdfast_") && !strings.Contains(strings.ToLower(reference), "\n| `"+name+"` | "+kind+" |") {
			t.Errorf("docs/reference/metrics.md has no row for the %s %s", kind, name)
		}
	}
	for _, match := range regexp.MustCompile("`((?:holdfast|process|go)_\\w+)`").FindAllStringSubmatch(reference, -1) {
		if exported[match[1]] == "" {
			t.Errorf("%s is documented but not exported; if it needs a setting or an event, see cluster_test.go", match[1])
		}
	}
}

func testLostQuorum(t *testing.T, c cluster, s *stack) {
	if s.pagerDuty.find("HoldfastQuorumLost") == nil {
		t.Fatal("a healthy cluster reported a lost quorum")
	}
	resp, err := http.Post("http://"+s.alertmanager+"/api/v2/alerts", "application/json",
		strings.NewReader(`[{"labels": {"alertname": "HoldfastNodeDown", "severity": "warning", "cluster": "staging"}}]`))
	check(t, err)
	resp.Body.Close()

	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	want := []string{"HoldfastQuorumLost in production", "No node has a working leader", "runbooks.md#holdfastquorumlost"}
	eventually(t, func() error { return s.slack.find(want...) })
	want = append(want, `"routing_key":"example-key"`, `"event_action":"trigger"`, `"severity":"critical"`)
	eventually(t, func() error { return s.pagerDuty.find(want...) })
	s.waitForData(t, `cluster:holdfast_down:bool == 1`, `ALERTS{alertname="HoldfastErrorBudgetFastBurn", cluster="production"}`)

	check(t, s.slack.find("HoldfastNodeDown in staging"))
	if s.pagerDuty.find("HoldfastNodeDown") == nil {
		t.Error("a warning was sent to PagerDuty")
	}
}
