package scenario

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var actorPrefix = regexp.MustCompile(`^([A-Z])(?:@([a-z0-9]+))?:$`)

// parseStep parses "[ACTOR[@THREAD]:] VERB ARGS... [-> EXPECTATIONS]".
func (verbs language) parseStep(text string) (*Step, error) {
	words, err := tokenize(text)
	if err != nil {
		return nil, err
	}
	s := &Step{Text: text, Opts: map[string]string{}}
	if m := actorPrefix.FindStringSubmatch(words[0]); m != nil {
		s.Actor, s.Thread = m[1], m[2]
		words = words[1:]
	}
	left, right, arrow := cut(words, "->")
	if len(left) == 0 {
		return nil, errors.New("missing verb")
	}
	s.Verb = left[0]
	v, known := verbs[s.Verb]
	if !known {
		return nil, fmt.Errorf("unknown verb %q: must be one of %s", s.Verb, strings.Join(verbs.knownVerbs(s.Actor != ""), ", "))
	}
	if v.actor != (s.Actor != "") {
		if v.actor {
			return nil, fmt.Errorf("%q requires an actor: \"A: %s ...\"", s.Verb, s.Verb)
		}
		return nil, fmt.Errorf("%q does not take an actor", s.Verb)
	}
	for _, w := range left[1:] {
		name, value, isOpt := strings.Cut(w, "=")
		if isOpt && slices.Contains(v.opts, name) {
			s.Opts[name] = unquote(value)
			continue
		}
		if slices.Contains(v.opts, w) {
			s.Opts[w] = "true"
			continue
		}
		if isOpt && optionName.MatchString(name) && !v.rawArgs {
			return nil, fmt.Errorf("%s has no option %q (valid options: %s)", s.Verb, name, orNone(v.opts))
		}
		s.Args = append(s.Args, unquote(w))
	}
	if err := v.checkArgs(s.Args); err != nil {
		return nil, fmt.Errorf("%s: %w", v.usage, err)
	}
	for name, value := range s.Opts {
		if err := checkValue(name, value); err != nil {
			return nil, err
		}
	}
	if arrow != v.hasOutcome && !(v.outcomeOptional && !arrow) {
		if v.hasOutcome {
			return nil, fmt.Errorf("%s requires an expected outcome after \"->\"", s.Verb)
		}
		return nil, fmt.Errorf("%s does not take an expected outcome", s.Verb)
	}
	if arrow {
		s.Want, err = parseWants(v, right)
	}
	return s, err
}

var optionName = regexp.MustCompile(`^[a-z][a-z_-]*$`)

func (verbs language) knownVerbs(actor bool) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(verbs)) {
		if verbs[name].actor == actor {
			names = append(names, name)
		}
	}
	return names
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// parseWants parses the semicolon-separated expectations after the arrow.
func parseWants(v verb, words []string) ([]Want, error) {
	var wants []Want
	for len(words) > 0 {
		group, rest, _ := cut(words, ";")
		words = rest
		if len(group) == 0 {
			return nil, errors.New("empty expectation")
		}
		w := Want{Conds: map[string]string{}}
		if len(group) > 1 && group[0] == "no" {
			w.None, group = true, group[1:]
		} else if n, err := strconv.Atoi(group[0]); err == nil && len(group) > 1 {
			w.Count, group = n, group[1:]
		}
		w.Outcome = group[0]
		if !v.allowsOutcome(w.Outcome) {
			return nil, fmt.Errorf("invalid outcome %q: must be one of %s", w.Outcome, v.describeOutcomes())
		}
		for _, word := range group[1:] {
			if strings.HasPrefix(word, "$") {
				if w.Bind != "" {
					return nil, fmt.Errorf("cannot bind both %s and %s", w.Bind, word)
				}
				w.Bind = word
				continue
			}
			name, value, ok := strings.Cut(word, "=")
			if !ok {
				name, value = word, "true"
			}
			if err := checkValue(name, value); err != nil {
				return nil, err
			}
			w.Conds[name] = unquote(value)
		}
		wants = append(wants, w)
	}
	if len(wants) == 0 {
		return nil, errors.New("missing outcome after \"->\"")
	}
	return wants, nil
}

// checkValue validates options and conditions that take a duration or an integer.
func checkValue(name, value string) error {
	if slices.Contains(durationOpts, name) {
		if _, err := time.ParseDuration(value); err != nil {
			return fmt.Errorf("%s=%s: must be a duration such as 500ms or 3s", name, value)
		}
	}
	if slices.Contains(integerOpts, name) {
		if _, err := strconv.Atoi(value); err != nil {
			return fmt.Errorf("%s=%s: must be an integer", name, value)
		}
	}
	return nil
}

// Duration parses a duration that the parser has validated. It returns 0 for an empty string.
func Duration(text string) time.Duration {
	d, _ := time.ParseDuration(text)
	return d
}

// tokenize splits a line at spaces and semicolons outside double quotes.
func tokenize(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	quoted, inWord := false, false
	flush := func() {
		if inWord {
			words = append(words, word.String())
		}
		word.Reset()
		inWord = false
	}
	for i := 0; i < len(line); i++ {
		b := line[i]
		switch {
		case b == '\\' && quoted && i+1 < len(line):
			word.WriteByte(b)
			i++
			word.WriteByte(line[i])
		case b == '"':
			quoted = !quoted
			inWord = true
			word.WriteByte(b)
		case b == ' ' && !quoted:
			flush()
		case b == ';' && !quoted:
			flush()
			words = append(words, ";")
		default:
			inWord = true
			word.WriteByte(b)
		}
	}
	flush()
	if quoted {
		return nil, errors.New("unterminated quote")
	}
	if len(words) == 0 {
		return nil, errors.New("empty step")
	}
	return words, nil
}

// unquote removes double quotes and interprets Go escape sequences.
func unquote(word string) string {
	head, tail, found := strings.Cut(word, `"`)
	if !found {
		return word
	}
	body, err := strconv.Unquote(`"` + strings.TrimSuffix(tail, `"`) + `"`)
	if err != nil {
		return word
	}
	return head + body
}

func cut(words []string, at string) (before, after []string, found bool) {
	if i := slices.Index(words, at); i >= 0 {
		return words[:i], words[i+1:], true
	}
	return words, nil, false
}
