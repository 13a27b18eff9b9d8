package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// comment approximates the comment syntax of all four languages. A false match is harmless
	// because it affects the edit and the source alike.
	comment    = regexp.MustCompile(`(^|\s)(//|# |#$).*|^\s*(/\*|\*/|\* |\*$).*`)
	identifier = regexp.MustCompile(`[A-Za-z_]\w*`)
)

// A match is a place that has exactly the context and the removed lines of an edit.
type match struct {
	path  string
	lines []int // the index in the file of each of those lines
}

// normalize removes comments and white space from a line.
func normalize(line string) string {
	return strings.Join(strings.Fields(comment.ReplaceAllString(line, "")), "")
}

// find returns the only match of e. An edit without a directory searches the file previousPath.
func (e edit) find(src sources, previousPath string) (match, error) {
	var want, words []string
	for _, line := range e.lines {
		if code := normalize(line[1:]); line[0] != '+' && code != "" {
			want = append(want, code)
			words = append(words, identifier.FindAllString(comment.ReplaceAllString(line[1:], ""), -1)...)
		}
	}
	if len(want) == 0 {
		return match{}, errors.New("no context or removed lines")
	}
	var found match
	var places []string
	for path, text := range src {
		if e.dir == "" && path != previousPath || e.dir != "" && !strings.HasPrefix(path, e.dir+"/") ||
			slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
			continue
		}
		var code []string
		var index []int
		for i, line := range strings.Split(text, "\n") {
			if line := normalize(line); line != "" {
				code, index = append(code, line), append(index, i)
			}
		}
		for i := 0; i+len(want) <= len(code); i++ {
			if slices.Equal(code[i:i+len(want)], want) {
				found = match{path, index[i : i+len(want)]}
				places = append(places, fmt.Sprintf("%s:%d", path, index[i]+1))
			}
		}
	}
	if len(places) != 1 {
		slices.Sort(places)
		return match{}, fmt.Errorf("found %d matches, want 1 %v", len(places), places)
	}
	return found, nil
}

// replace returns the text of a file after applying e at a match.
func (e edit) replace(text string, at match) string {
	lines := strings.Split(text, "\n")
	out := slices.Clone(lines[:at.lines[0]])
	next := 0
	for _, line := range e.lines {
		switch {
		case line[0] == '+':
			out = append(out, line[1:])
		case normalize(line[1:]) == "":
		case line[0] == ' ':
			out = append(out, lines[at.lines[next]])
			next++
		default:
			next++
		}
	}
	return strings.Join(append(out, lines[at.lines[next-1]+1:]...), "\n")
}
