// Package story reads the cases of the conformance suite: YAML files in which every case is a story
// of a few actors, one line a step.
//
//   - A: acquire orders/42 -> granted $a
//   - B: try orders/42 -> HELD
//   - pause A
//
// CASES.md tells the language; verbs.go is its table. Everything that can be wrong with a line is found
// here, before anything runs, and is told with file, line and what was expected.
package story

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Levels of conformance, from the least on; a level has all cases of those before it.
var Levels = []string{"core", "standard", "full"}

// Case is one behaviour.
type Case struct {
	File     string
	Line     int
	Area     string
	Name     string
	Clauses  []string
	Level    string   // full if it needs something special, else standard, unless it says so
	Nodes    int      // 1 or 3 if only so many will do; 0 if any number will
	Needs    []string // features of the driver, of every actor
	Extra    []string // language extras: run only where they are offered
	Flavor   string   // only this flavour
	Own      bool     // has servers of its own, because it does harm to them
	Alone    bool     // has drivers of its own, because it does harm to them
	Heavy    bool     // has so many calls at once that few cases may go on beside it
	Unjudged []string // invariants that the case breaks on purpose, see engine
	Actors   []string
	Steps    []*Step
}

// ID names the case in selections and reports.
func (c *Case) ID() string { return c.Area + "/" + strings.ReplaceAll(c.Name, " ", "-") }

// Step is one line of a story.
type Step struct {
	Line  int
	Text  string
	Actor string // empty: the runner does it
	Work  string // line of work of the actor; empty: of its own
	Verb  string
	Args  []string
	Opts  map[string]string
	Want  []Want // what has to come of it
}

// Want is one expectation: a word, what is bound, and conditions.
type Want struct {
	None  bool // nothing of the kind
	Count int  // exactly so many; 0: at least one
	Word  string
	Bind  string // variable that gets the handle or the command
	Conds map[string]string
}

// Opt returns an option, or the empty text.
func (s *Step) Opt(name string) string { return s.Opts[name] }

type file struct {
	Area  string     `yaml:"area"`
	Cases []yamlCase `yaml:"cases"`
}

type yamlCase struct {
	Name     string    `yaml:"name"`
	Clauses  []string  `yaml:"clauses"`
	Level    string    `yaml:"level"`
	Nodes    int       `yaml:"nodes"`
	Needs    []string  `yaml:"needs"`
	Extra    []string  `yaml:"extra"`
	Flavor   string    `yaml:"flavor"`
	Unjudged []string  `yaml:"unjudged"`
	Story    yaml.Node `yaml:"story"`
}

// Load reads all cases below a directory, in order of file and line.
func Load(dir fs.FS) ([]*Case, error) {
	names, err := fs.Glob(dir, "*.yaml")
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
		if other, twice := seen[c.ID()]; twice {
			return nil, fmt.Errorf("%s:%d: there is a case %s at %s already", c.File, c.Line, c.ID(), other)
		}
		seen[c.ID()] = fmt.Sprintf("%s:%d", c.File, c.Line)
	}
	return all, nil
}

// Parse reads one file.
func Parse(name string, text []byte) ([]*Case, error) {
	var f file
	d := yaml.NewDecoder(strings.NewReader(string(text)))
	d.KnownFields(true)
	if err := d.Decode(&f); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if f.Area == "" {
		return nil, fmt.Errorf("%s: it says no area", name)
	}
	var cases []*Case
	for _, y := range f.Cases {
		c, err := compile(name, f.Area, y)
		if err != nil {
			return nil, err
		}
		cases = append(cases, c)
	}
	return cases, nil
}

var actorName = regexp.MustCompile(`^[A-Z]$`)

var clause = regexp.MustCompile(`^HF-\d+\.\d+[a-z]?$`)

func compile(name, area string, y yamlCase) (*Case, error) {
	c := &Case{File: name, Line: y.Story.Line, Area: area, Name: y.Name, Clauses: y.Clauses, Level: y.Level,
		Nodes: y.Nodes, Needs: y.Needs, Extra: y.Extra, Flavor: y.Flavor, Unjudged: y.Unjudged}
	fault := func(line int, format string, args ...any) error {
		return fmt.Errorf("%s:%d: case %q: %s", name, line, y.Name, fmt.Sprintf(format, args...))
	}
	switch {
	case c.Name == "":
		return nil, fault(c.Line, "a case needs a name")
	case c.Level != "" && !slices.Contains(Levels, c.Level):
		return nil, fault(c.Line, "level %q: one of %s", c.Level, strings.Join(Levels, ", "))
	case len(c.Clauses) == 0:
		return nil, fault(c.Line, "it cites no clause")
	case y.Nodes != 0 && y.Nodes != 1 && y.Nodes != 3:
		return nil, fault(c.Line, "nodes %d: 1, 3, or none given", y.Nodes)
	case y.Story.Kind != yaml.SequenceNode || len(y.Story.Content) == 0:
		return nil, fault(c.Line, "a story is a list of steps")
	}
	for _, cited := range c.Clauses {
		if !clause.MatchString(cited) {
			return nil, fault(c.Line, "%q is not a clause: HF-4.5", cited)
		}
	}
	for _, node := range y.Story.Content {
		text, err := lineOf(node)
		if err != nil {
			return nil, fault(node.Line, "%v", err)
		}
		s, err := parseStep(text)
		if err != nil {
			return nil, fault(node.Line, "%s: %v", text, err)
		}
		s.Line = node.Line
		c.Steps = append(c.Steps, s)
		if s.Actor != "" && !slices.Contains(c.Actors, s.Actor) {
			c.Actors = append(c.Actors, s.Actor)
		}
		c.Own = c.Own || verbs[s.Verb].harm || slices.Contains(onlyServers, s.Verb) && !actorName.MatchString(s.Args[0])
		c.Heavy = c.Heavy || s.Verb == "flood" && heavy(s.Args[0]) || s.Verb == "read" && heavy(s.Opt("times"))
		c.Alone = c.Alone || slices.Contains(onlyServers, s.Verb) && actorName.MatchString(s.Args[0])
	}
	slices.Sort(c.Actors)
	if c.Level == "" {
		c.Level = c.usualLevel()
	}
	if err := checkVariables(c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

// heavy says whether so many calls at once keep a driver busy for a while.
func heavy(calls string) bool {
	n, err := strconv.Atoi(calls)
	return err == nil && n >= 200
}

// usualLevel is the level of a case that names none: full if it asks for more than every client has, or
// for servers that can be harmed.
func (c *Case) usualLevel() string {
	if len(c.Needs)+len(c.Extra) > 0 || c.Nodes == 3 || c.Own {
		return "full"
	}
	return "standard"
}

// lineOf is the text of a step: YAML takes "A: acquire x" for a map of one key.
func lineOf(node *yaml.Node) (string, error) {
	switch {
	case node.Kind == yaml.ScalarNode:
		return node.Value, nil
	case node.Kind == yaml.MappingNode && len(node.Content) == 2 && node.Content[1].Kind == yaml.ScalarNode:
		return node.Content[0].Value + ": " + node.Content[1].Value, nil
	}
	return "", fmt.Errorf("a step is one line of text; quote it if it has a colon or a brace")
}

var variable = regexp.MustCompile(`\$[a-z][a-z0-9]*`)

// Variables are variables with the field that is meant, within a longer text.
var Variables = regexp.MustCompile(`\$[a-z][a-z0-9]*(\.[a-zA-Z]+)*`)

// checkVariables sees that nothing is used before it is bound.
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
		if s.Verb == "note" { // binds its first argument
			used = used[1:]
			bound[s.Args[0]] = true
		}
		for _, text := range used {
			for _, name := range variable.FindAllString(text, -1) {
				if !bound[name] {
					return fmt.Errorf("%d: case %q: %s: %s is not bound before", s.Line, c.Name, s.Text, name)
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
