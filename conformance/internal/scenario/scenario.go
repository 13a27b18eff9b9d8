// Package scenario parses conformance cases and transcripts. Each is a YAML list of steps, one per line:
//
//	A: acquire orders/42 -> granted $a
//	B: try orders/42 -> HELD
//	pause A
//
// CASES.md and TRANSCRIPTS.md document the two languages, and verbs.go and transcript_verbs.go define them.
// Syntax errors are reported with file and line before anything runs.
package scenario

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Levels lists the conformance levels. Each level includes the cases of those before it.
var Levels = []string{"core", "standard", "full"}

var (
	flavors    = []string{"sync", "async", "lock", "web"}
	violations = []string{"lost-handles", "leaked-sessions"}
)

// Case is a scenario that tests one behavior.
type Case struct {
	File            string
	Line            int
	Area            string
	Name            string
	Clauses         []string
	Level           string   // one of Levels; see defaultLevel
	Nodes           int      // required cluster size (1 or 3), or 0 for any
	Needs           []string // features that every SDK must support at level full
	Extra           []string // optional features; SDKs without them are skipped
	Flavor          string   // if set, only this flavor runs the case
	Secure          bool     // runs on a cluster with TLS and authentication
	Sharded         bool     // runs on two clusters that share a directory
	DisruptsServers bool     // needs a dedicated cluster
	DisruptsDrivers bool     // needs dedicated driver processes
	Heavy           bool     // makes many calls, so it runs with reduced parallelism
	RealTime        bool     // has a limit that the time scale does not extend, such as a TTL
	Allow           []string // intended invariant violations: lost-handles, leaked-sessions
	Actors          []string
	Steps           []*Step
}

// ID returns "area/name" with spaces replaced by hyphens. Filters and reports use it.
func (c *Case) ID() string { return c.Area + "/" + strings.ReplaceAll(c.Name, " ", "-") }

// Allows reports whether the case violates an invariant on purpose.
func (c *Case) Allows(violation string) bool { return slices.Contains(c.Allow, violation) }

// Step is one line of a scenario.
type Step struct {
	Line   int
	Text   string
	Actor  string // empty for a runner step
	Thread string // logical thread; if empty, the step runs independently
	Verb   string
	Args   []string
	Opts   map[string]string
	Want   []Want // expectations after the arrow
}

// Want is one expectation, such as "granted $a" or "2 holder mode=S".
type Want struct {
	None    bool // no row may match
	Count   int  // exact number of matching rows; 0 means at least one
	Outcome string
	Bind    string // variable that receives the handle or pending command
	Conds   map[string]string
}

// Opt returns the value of an option, or "" if it is not set.
func (s *Step) Opt(name string) string { return s.Opts[name] }

// Int returns the value of an integer option, or 0 if it is not set.
func (s *Step) Int(name string) int {
	n, _ := strconv.Atoi(s.Opts[name]) // the parser has validated it
	return n
}

// List returns the elements of an option that is a comma-separated list.
func (s *Step) List(name string) []string { return List(s.Opts[name]) }

// List splits a comma-separated list.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// hasRealTimeLimit reports whether a slow machine can fail the step, or later ones, at any time scale.
func (s *Step) hasRealTimeLimit() bool {
	return s.Opt("ttl") != "" || s.Opt("call-timeout") != "" || s.Opt("lease") != "" || s.Opt("max-hold") != "" || s.Verb == "under"
}

type file struct {
	Area        string     `yaml:"area"`
	Cases       []yamlCase `yaml:"cases"`
	Transcripts []yamlCase `yaml:"transcripts"`
}

type yamlCase struct {
	Name    string    `yaml:"name"`
	Clauses []string  `yaml:"clauses"`
	Level   string    `yaml:"level"`
	Nodes   int       `yaml:"nodes"`
	Needs   []string  `yaml:"needs"`
	Extra   []string  `yaml:"extra"`
	Flavor  string    `yaml:"flavor"`
	Secure  bool      `yaml:"secure"`
	Sharded bool      `yaml:"sharded"`
	Allow   []string  `yaml:"allow"`
	Steps   yaml.Node `yaml:"steps"`
}

// Load parses the YAML files in dir and returns their cases in file and line order.
func Load(dir fs.FS) ([]*Case, error) {
	names, err := fs.Glob(dir, "*.y*ml")
	if err != nil {
		return nil, err
	}
	var all []*Case
	for _, name := range names {
		text, err := fs.ReadFile(dir, name)
		if err != nil {
			return nil, err
		}
		cases, err := Parse(name, text)
		if err != nil {
			return nil, err
		}
		all = append(all, cases...)
	}
	seen := map[string]string{}
	for _, c := range all {
		if other, duplicate := seen[c.ID()]; duplicate {
			return nil, fmt.Errorf("%s:%d: duplicate case %s, first defined at %s", c.File, c.Line, c.ID(), other)
		}
		seen[c.ID()] = fmt.Sprintf("%s:%d", c.File, c.Line)
	}
	return all, nil
}

// Parse parses one file of cases or transcripts. The name is used in error messages.
func Parse(name string, text []byte) ([]*Case, error) {
	var f file
	d := yaml.NewDecoder(strings.NewReader(string(text)))
	d.KnownFields(true)
	if err := d.Decode(&f); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if !errors.Is(d.Decode(new(yaml.Node)), io.EOF) {
		return nil, fmt.Errorf("%s: has more than one YAML document", name)
	}
	if f.Area == "" {
		return nil, fmt.Errorf("%s: missing area", name)
	}
	if len(f.Cases) > 0 && len(f.Transcripts) > 0 {
		return nil, fmt.Errorf("%s: has both cases and transcripts", name)
	}
	list, language := f.Cases, verbs
	if len(f.Transcripts) > 0 {
		list, language = f.Transcripts, transcriptVerbs
	}
	var cases []*Case
	for _, y := range list {
		c, err := compile(name, f.Area, y, language)
		if err != nil {
			return nil, err
		}
		if len(f.Cases) > 0 {
			if err := checkNoUpperBounds(c); err != nil {
				return nil, err
			}
		}
		cases = append(cases, c)
	}
	return cases, nil
}

// DefaultTimeout is how long a step of a case waits, before scaling. It only detects a hang.
const DefaultTimeout = 20 * time.Second

// checkNoUpperBounds rejects a case that a slow machine could fail by missing a bound.
func checkNoUpperBounds(c *Case) error {
	for _, s := range c.Steps {
		bounds := []map[string]string{s.Opts}
		for _, w := range s.Want {
			bounds = append(bounds, w.Conds)
		}
		for _, b := range bounds {
			if b["before"] != "" || b["within"] != "" && Duration(b["within"]) < DefaultTimeout {
				return fmt.Errorf("%s:%d: %s: a case cannot have before=, or within= below %s; use a transcript", c.File, s.Line, s.Text, DefaultTimeout)
			}
		}
	}
	return nil
}

var actorName = regexp.MustCompile(`^[A-Z]$`)

var clause = regexp.MustCompile(`^HF-\d+\.\d+[a-z]?$`)

func compile(name, area string, y yamlCase, verbs language) (*Case, error) {
	c := &Case{File: name, Line: y.Steps.Line, Area: area, Name: y.Name, Clauses: y.Clauses, Level: y.Level,
		Nodes: y.Nodes, Needs: y.Needs, Extra: y.Extra, Flavor: y.Flavor, Allow: y.Allow, Secure: y.Secure, Sharded: y.Sharded}
	if c.Secure {
		c.Needs = append(c.Needs, "auth")
	}
	errorf := func(line int, format string, args ...any) error {
		return fmt.Errorf("%s:%d: case %q: %s", name, line, y.Name, fmt.Sprintf(format, args...))
	}
	switch {
	case c.Name == "":
		return nil, errorf(c.Line, "missing name")
	case c.Level != "" && !slices.Contains(Levels, c.Level):
		return nil, errorf(c.Line, "invalid level %q: must be one of %s", c.Level, strings.Join(Levels, ", "))
	case c.Flavor != "" && !slices.Contains(flavors, c.Flavor):
		return nil, errorf(c.Line, "invalid flavor %q: must be one of %s", c.Flavor, strings.Join(flavors, ", "))
	case slices.ContainsFunc(c.Allow, func(v string) bool { return !slices.Contains(violations, v) }):
		return nil, errorf(c.Line, "invalid allow %q: may list %s", c.Allow, strings.Join(violations, ", "))
	case len(c.Clauses) == 0:
		return nil, errorf(c.Line, "missing clauses")
	case y.Nodes != 0 && y.Nodes != 1 && y.Nodes != 3:
		return nil, errorf(c.Line, "invalid nodes %d: must be 1, 3 or omitted", y.Nodes)
	case y.Steps.Kind != yaml.SequenceNode || len(y.Steps.Content) == 0:
		return nil, errorf(c.Line, "steps must be a non-empty list")
	}
	for _, cited := range c.Clauses {
		if !clause.MatchString(cited) {
			return nil, errorf(c.Line, "invalid clause %q: expected a form such as HF-4.5", cited)
		}
	}
	for _, node := range y.Steps.Content {
		text, err := stepText(node)
		if err != nil {
			return nil, errorf(node.Line, "%v", err)
		}
		s, err := verbs.parseStep(text)
		if err != nil {
			return nil, errorf(node.Line, "%s: %v", text, err)
		}
		s.Line = node.Line
		c.Steps = append(c.Steps, s)
		if s.Actor != "" && !slices.Contains(c.Actors, s.Actor) {
			c.Actors = append(c.Actors, s.Actor)
		}
		c.DisruptsServers = c.DisruptsServers || verbs[s.Verb].disruptsServers || slices.Contains(processVerbs, s.Verb) && !actorName.MatchString(s.Args[0])
		c.Heavy = c.Heavy || s.Verb == "flood" && isHeavy(s.Args[0]) || s.Verb == "read" && isHeavy(s.Opt("times"))
		c.RealTime = c.RealTime || s.hasRealTimeLimit()
		c.DisruptsDrivers = c.DisruptsDrivers || slices.Contains(processVerbs, s.Verb) && actorName.MatchString(s.Args[0])
	}
	slices.Sort(c.Actors)
	if c.Level == "" {
		c.Level = c.defaultLevel()
	}
	if err := checkVariables(c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

// isHeavy reports whether a number of concurrent calls would slow down other cases on a driver.
func isHeavy(calls string) bool {
	n, err := strconv.Atoi(calls)
	return err == nil && n >= 200
}

// defaultLevel is full for a case that needs a feature, three nodes, sharding or a dedicated cluster, and
// standard otherwise.
func (c *Case) defaultLevel() string {
	if len(c.Needs)+len(c.Extra) > 0 || c.Nodes == 3 || c.Sharded || c.DisruptsServers {
		return "full"
	}
	return "standard"
}

// stepText returns the source text of a step. YAML parses "A: acquire x" as a single-key map.
func stepText(node *yaml.Node) (string, error) {
	switch {
	case node.Kind == yaml.ScalarNode:
		return node.Value, nil
	case node.Kind == yaml.MappingNode && len(node.Content) == 2 && node.Content[1].Kind == yaml.ScalarNode:
		return node.Content[0].Value + ": " + node.Content[1].Value, nil
	}
	return "", fmt.Errorf("a step must be one line of text; quote it if it contains a colon or a brace")
}

var variable = regexp.MustCompile(`\$[a-z][a-z0-9]*`)

// Variables matches a variable with an optional field path, such as $a.grant.id.
var Variables = regexp.MustCompile(`\$[a-z][a-z0-9]*(\.[a-zA-Z_]+)*`)

// checkVariables rejects variables that are used before they are bound.
func checkVariables(c *Case) error {
	bound := map[string]bool{}
	for _, s := range c.Steps {
		used := append([]string{}, s.Args...)
		for _, v := range s.Opts {
			used = append(used, v)
		}
		for _, w := range s.Want {
			for _, v := range w.Conds {
				used = append(used, v)
			}
		}
		if s.Verb == "set" { // binds its first argument
			used = used[1:]
			bound[s.Args[0]] = true
		}
		for _, text := range used {
			for _, name := range variable.FindAllString(text, -1) {
				if !bound[name] {
					return fmt.Errorf("%d: case %q: %s: undefined variable %s", s.Line, c.Name, s.Text, name)
				}
			}
		}
		for _, w := range s.Want {
			if w.Bind != "" {
				bound[w.Bind] = true
			}
		}
	}
	return nil
}
