package scenario

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const caseHeader = "area: a\ncases:\n  - name: n\n    clauses: [HF-4.5]\n    steps:\n"

func TestParse(t *testing.T) {
	cases, err := Parse("x.yaml", []byte(caseHeader+
		"      - A: acquire orders/42 rates:S wait=2s priority=-3 meta=\"a b\" -> granted $a\n"+
		"      - B@job: try orders/42 -> HELD blockers=1\n"+
		"      - server lock orders/42 -> 1 holder token=$a; no waiter\n"+
		"      - pause A for=2s\n"))
	if err != nil {
		t.Fatal(err)
	}
	c := cases[0]
	if c.ID() != "a/n" || c.Level != "standard" || strings.Join(c.Actors, "") != "AB" || !c.DisruptsDrivers || c.DisruptsServers {
		t.Errorf("unexpected case: %+v", c)
	}
	if c.Heavy {
		t.Error("a case with few calls was marked as heavy")
	}
	s := c.Steps[0]
	if s.Actor != "A" || s.Verb != "acquire" || strings.Join(s.Args, " ") != "orders/42 rates:S" ||
		s.Opt("wait") != "2s" || s.Opt("priority") != "-3" || s.Want[0].Outcome != "granted" || s.Want[0].Bind != "$a" {
		t.Errorf("unexpected acquire step: %+v", s)
	}
	if s.Opt("meta") != "a b" {
		t.Errorf("meta is %q", s.Opt("meta"))
	}
	if s := c.Steps[1]; s.Thread != "job" || s.Want[0].Conds["blockers"] != "1" {
		t.Errorf("unexpected try step: %+v", s)
	}
	if w := c.Steps[2].Want; len(w) != 2 || w[0].Count != 1 || w[0].Conds["token"] != "$a" || !w[1].None || w[1].Outcome != "waiter" {
		t.Errorf("unexpected row expectations: %+v", w)
	}
}

func TestParseStepUnquotesArguments(t *testing.T) {
	for text, want := range map[string]string{
		`A: acquire "orders/ 42" -> granted`: "orders/ 42",
		`A: acquire "a\x00" -> granted`:      "a\x00",
		`A: acquire "" -> INVALID_NAME`:      "",
		`A: acquire a=b -> granted`:          "",
	} {
		s, err := verbs.parseStep(text)
		if text == `A: acquire a=b -> granted` {
			if err == nil || !strings.Contains(err.Error(), `has no option "a"`) {
				t.Errorf("%s: %v", text, err)
			}
			continue
		}
		if err != nil || s.Args[0] != want {
			t.Errorf("%s: %q, %v", text, s.Args, err)
		}
	}
}

func TestParseReportsInvalidSteps(t *testing.T) {
	for line, want := range map[string]string{
		`A: get orders -> granted`:                `x.yaml:6: case "n": A: get orders -> granted: unknown verb "get": must be one of acquire`,
		`A: acquire orders`:                       `requires an expected outcome after "->"`,
		`A: acquire -> granted`:                   `A: acquire NAME[:MODE]... [options] -> granted $h | queued $w | pending $w | REASON: got 0 arguments, want at least 1`,
		`A: acquire orders wait=soon -> granted`:  `wait=soon: must be a duration such as 500ms or 3s`,
		`A: acquire orders -> happy`:              `invalid outcome "happy": must be one of granted, queued, pending, unavailable, or an upper-case error reason`,
		`A: release $a -> ok`:                     `undefined variable $a`,
		`A: release orders -> ok`:                 `"orders" is not a variable`,
		`acquire orders -> granted`:               `"acquire" requires an actor: "A: acquire ..."`,
		`A: wait 2s`:                              `"wait" does not take an actor`,
		`wait 2s -> ok`:                           `wait does not take an expected outcome`,
		`wait 2s 3s`:                              `unexpected argument "3s"`,
		`A: acquire "orders -> granted`:           `unterminated quote`,
		`A: acquire orders priority=x -> granted`: `priority=x: must be an integer`,
		`A: acquire orders -> granted $a $b`:      `cannot bind both $a and $b`,
		`A: acquire orders -> ; granted`:          `empty expectation`,
		`A: convert $a orders X priority=1 -> ok`: `has no option "priority"`,
		`A: open flavor=sync`:                     `has no option "flavor"`,
	} {
		_, err := Parse("x.yaml", []byte(caseHeader+"      - '"+strings.ReplaceAll(line, "'", "''")+"'\n"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n got %v\nwant %s", line, err, want)
		}
	}
}

func TestParseReportsInvalidCases(t *testing.T) {
	for text, want := range map[string]string{
		"area: a\ncases:\n  - name: n\n    steps: [x]\n":                                               "missing clauses",
		"area: a\ncases:\n  - name: n\n    clauses: [4.5]\n    steps: [x]\n":                           `invalid clause "4.5"`,
		"area: a\ncases:\n  - name: n\n    clauses: [HF-4.5]\n    level: high\n    steps: [wait 1s]\n": `level "high"`,
		"area: a\ncases:\n  - name: n\n    clauses: [HF-4.5]\n    typo: [wait 1s]\n":                   "field typo not found",
		"area: a\ncases:\n  - name: n\n    clauses: [HF-4.5]\n    nodes: 2\n    steps: [wait 1s]\n":    "nodes 2",
		"cases:\n  - name: n\n    clauses: [HF-4.5]\n    steps: [wait 1s]\n":                           "missing area",
		"area: a\ncases:\n  - name: n\n    clauses: [HF-4.5]\n    steps:\n      - {A: x, B: y}\n":      "a step must be one line of text",
		"area: a\ncases:\n  - clauses: [HF-4.5]\n    steps: [wait 1s]\n":                               "missing name",
	} {
		if _, err := Parse("x.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestLoadBuiltInCases(t *testing.T) {
	cases, err := Load(os.DirFS("../../cases"))
	if err != nil {
		t.Fatal(err)
	}
	core := 0
	for _, c := range cases {
		if c.Level == "core" {
			core++
		}
	}
	t.Logf("%d cases, %d of them core", len(cases), core)
	if len(cases) < 150 {
		t.Errorf("loaded %d cases, want at least 150", len(cases))
	}
}

func TestLargeFloodMarksCaseHeavy(t *testing.T) {
	for line, want := range map[string]bool{"A: flood 199 bulk -> granted": false, "A: flood 200 bulk -> granted": true} {
		cases, err := Parse("x.yaml", []byte(caseHeader+"      - "+line+"\n"))
		if err != nil || cases[0].Heavy != want {
			t.Errorf("%s: Heavy = %v, error = %v", line, cases[0].Heavy, err)
		}
	}
}

func TestLoadSkipsNothing(t *testing.T) {
	const valid = caseHeader + "      - wait 1s\n"
	for _, tt := range []struct{ file, text, want string }{
		{"a.yaml", valid + "---\n" + valid, "more than one YAML document"},
		{"a.yml", caseHeader + "      - sleep 1s\n", "unknown verb"},
		{"a.yaml", valid + "    flavor: asynch\n", "invalid flavor"},
		{"a.yaml", valid + "    allow: [anything]\n", "invalid allow"},
		{"a.yaml", "", "missing area"},
	} {
		if _, err := Load(fstest.MapFS{tt.file: {Data: []byte(tt.text)}}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.text, err, tt.want)
		}
	}
}

func TestCaseCannotHaveUpperBound(t *testing.T) {
	for _, line := range []string{"A: try a -> granted before=1m", "A: try a -> granted within=5s", "converge within=5s"} {
		if _, err := Parse("t.yaml", []byte(caseHeader+"      - "+line+"\n")); err == nil || !strings.Contains(err.Error(), "use a transcript") {
			t.Errorf("%s: got %v, want a refusal", line, err)
		}
	}
}

func TestUnscaledLimitsMarkCaseRealTime(t *testing.T) {
	for line, want := range map[string]bool{
		"A: open ttl=3s":                    true,
		"A: try a lease=5s -> granted":      true,
		"A: acquire a -> granted within=1m": false,
	} {
		cases, err := Parse("t.yaml", []byte("area: t\ncases:\n  - name: n\n    clauses: [HF-1.1]\n    steps:\n      - "+line+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := cases[0].RealTime; got != want {
			t.Errorf("%s: RealTime = %v, want %v", line, got, want)
		}
	}
}
