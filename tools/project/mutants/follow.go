package main

// Following an edit is a three-way merge of tokens. For example:
//
//	the source when the edit matched    if !enclosing[h] {
//	the same, mutated                   if enclosing[h] {
//	the source today                    if !outer[h] && h.refs > 0 {
//	the result                          if outer[h] && h.refs > 0 {
//
// The place is the one most similar to the matched lines and their surroundings. It must be the only such place,
// and the same search from there into the past must lead back to the matched lines. Code that was deleted is
// therefore not mistaken for similar code that remains. The tokens that the edit removes must be intact, apart
// from names, line breaks and the arguments of a call that is removed whole.

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// contextTokens is the number of tokens on each side of a place that help to identify it.
const contextTokens = 30

var errGone = errors.New("that code is gone")

// A place is the range [from, to) of the tokens of a file.
type place struct {
	path     string
	tokens   []token
	from, to int
}

// merged is the result of following an edit.
type merged struct {
	path, text string
	line       int    // the first line that changed, from 1
	hunk       string // the changed lines, in the format of an edit
}

// A correspondence pairs the tokens of a place and its context with those of another place.
type correspondence struct {
	place
	partner map[int]int // from the indexes of the first place's tokens to those of this one
	score   int
	kept    int // the number of tokens of the first place that have an equal partner
}

// follow applies e, which matches in past, to the same code in current.
func follow(e edit, at match, past, current sources) (merged, error) {
	old := place{path: at.path, tokens: tokenize(past[at.path])}
	old.from = slices.IndexFunc(old.tokens, func(t token) bool { return t.line >= at.lines[0] })
	old.to = slices.IndexFunc(old.tokens, func(t token) bool { return t.line > at.lines[len(at.lines)-1] })
	now, err := old.locate(current)
	if err != nil {
		return merged{}, err
	}
	if 2*now.kept < old.to-old.from {
		return merged{}, errGone
	}
	back, err := now.locate(past)
	if err != nil || back.path != old.path || back.to <= old.from || back.from >= old.to {
		return merged{}, fmt.Errorf("%w: %s:%d has another origin", errGone, now.path, now.tokens[now.from].line+1)
	}
	text, err := merge(old, tokenize(e.replace(past[at.path], at)), now)
	if err != nil {
		return merged{}, fmt.Errorf("at %s:%d %w", now.path, now.tokens[now.from].line+1, err)
	}
	result := merged{path: now.path, text: text}
	result.line, result.hunk = changedLines(current[now.path], text)
	return result, nil
}

// locate returns the place most similar to p in the files of the same language and top-level directory.
func (p place) locate(src sources) (correspondence, error) {
	start := max(0, p.from-contextTokens)
	pattern := p.tokens[start:min(len(p.tokens)-1, p.to+contextTokens)]
	points := scoring{different: -1, unpaired: -1, same: func(i int) int {
		if p.from <= start+i && start+i < p.to {
			return 4
		}
		return 2
	}}
	words := map[string]bool{}
	for _, t := range pattern {
		if identifier.MatchString(t.text) {
			words[t.text] = true
		}
	}
	top, _, _ := strings.Cut(p.path, "/")
	var best correspondence
	var runnerUp int
	for _, name := range slices.Sorted(maps.Keys(src)) {
		if !strings.HasPrefix(name, top+"/") || path.Ext(name) != path.Ext(p.path) || 2*countWords(src[name], words) < len(words) {
			continue
		}
		tokens := tokenize(src[name])
		partner, score := align(pattern, tokens[:len(tokens)-1], points)
		runnerUp = max(runnerUp, min(score, best.score))
		if score > best.score {
			best = correspondence{place: place{path: name, tokens: tokens}, partner: map[int]int{}, score: score}
			for i, j := range partner {
				if j >= 0 {
					best.partner[start+i] = j
				}
			}
		}
	}
	var kept []int
	for i := p.from; i < p.to; i++ {
		if j, ok := best.partner[i]; ok && best.tokens[j].text == p.tokens[i].text {
			kept = append(kept, j)
		}
	}
	best.kept = len(kept)
	if len(kept) == 0 {
		return best, errGone
	}
	best.from, best.to = kept[0], kept[len(kept)-1]+1
	rest := slices.Clone(best.tokens)
	clear(rest[best.from:best.to])
	if _, score := align(pattern, rest, points); max(score, runnerUp) >= best.score {
		return best, errors.New("that code has been duplicated")
	}
	return best, nil
}

func countWords(text string, words map[string]bool) (n int) {
	for word := range words {
		if strings.Contains(text, word) {
			n++
		}
	}
	return n
}

// renames returns the identifiers of old that have consistently been replaced with new ones.
func (c correspondence) renames(old place) map[string]string {
	before, after := map[string]bool{}, map[string]bool{}
	for i, j := range c.partner {
		before[old.tokens[i].text], after[c.tokens[j].text] = true, true
	}
	isName := func(text string) bool { return identifier.FindString(text) == text }
	names := map[string]string{}
	for _, i := range slices.Sorted(maps.Keys(c.partner)) {
		from, to := old.tokens[i].text, c.tokens[c.partner[i]].text
		if isName(from) && isName(to) && !after[from] && !before[to] && names[from] == "" {
			names[from] = to
		}
	}
	return names
}

// merge makes the changes that turn the file of old into mutated at the corresponding tokens of now.
func merge(old place, mutated []token, now correspondence) (string, error) {
	names := now.renames(old)
	rename := func(t token) token {
		if name := names[t.text]; name != "" {
			t.text = name
		}
		return t
	}
	intact := func(i int) (int, bool) {
		j, ok := now.partner[i]
		return j, ok && rename(old.tokens[i]).text == now.tokens[j].text
	}
	// Python needs the inserted lines at today's indentation.
	var oldIndent, newIndent string
	for i := old.to - 1; i >= old.from; i-- {
		if j, ok := intact(i); ok {
			oldIndent, newIndent = indentation(old.tokens, i), indentation(now.tokens, j)
		}
	}
	reindent := strings.NewReplacer("\n"+oldIndent, "\n"+newIndent).Replace

	end := old.to + len(mutated) - len(old.tokens)
	kept, _ := align(old.tokens[old.from:old.to], mutated[old.from:end], scoring{same: func(int) int { return 1 }, different: -1})
	out := slices.Clone(now.tokens)
	// Each round handles a token that the edit keeps, old.tokens[i] or mutated[k], and the change before it. It
	// starts at the token after the edit and goes backwards, so that the indexes of out remain valid.
	for i, k := old.to, end; i >= old.from; {
		firstRemoved, firstInserted := i, old.from
		for firstRemoved > old.from && kept[firstRemoved-1-old.from] < 0 {
			firstRemoved--
		}
		if firstRemoved > old.from {
			firstInserted += kept[firstRemoved-1-old.from] + 1
		}
		var inserted []token
		for _, t := range mutated[firstInserted:k] {
			t.space = reindent(t.space)
			inserted = append(inserted, rename(t))
		}
		before, after := layout(old.tokens[i].space), layout(mutated[k].space)
		relaid := (before == "") != (after == "") || before != after && path.Ext(old.path) == ".py"
		if firstRemoved < i || len(inserted) > 0 || relaid {
			from, to, ok := target(firstRemoved, i, old, now.tokens, intact)
			if next, found := intact(i); !ok || relaid && (!found || next != to) {
				return "", errors.New("the code that the mutant changes has been rewritten")
			}
			if relaid {
				out[to].space = reindent(mutated[k].space)
			} else if out[to].space == "" && mutated[k].space != "" {
				out[to].space = " "
			}
			if firstRemoved < i && len(inserted) > 0 && mutated[firstInserted].space == old.tokens[firstRemoved].space && out[from].space != "" {
				inserted[0].space = out[from].space
			}
			out = slices.Replace(out, from, to, inserted...)
		}
		i, k = firstRemoved-1, firstInserted-1
	}
	if slices.EqualFunc(out, now.tokens, func(a, b token) bool { return a.text == b.text && layout(a.space) == layout(b.space) }) {
		return "", errors.New("the mutant changes nothing")
	}
	return join(out), nil
}

// target returns the range of now that corresponds to old.tokens[from:to]. If that is empty, the result is
// next to the token before it, or else to the one after it.
func target(from, to int, old place, now []token, intact func(int) (int, bool)) (start, end int, ok bool) {
	if from == to {
		if from > old.from {
			j, found := intact(from - 1)
			return j + 1, j + 1, found
		}
		j, found := intact(from)
		return j, j, found
	}
	for i := from; i < to; i++ {
		j, found := intact(i)
		if i == from {
			start, end = j, j
		}
		// A formatter adds a comma when it puts a closing bracket on its own line.
		if !found || j != end && (j != end+1 || now[end].text != ",") {
			return 0, 0, false
		}
		// Arguments go with their call, whatever they are today.
		if last := closing(old.tokens, i); last < to {
			i, j = last, closing(now, j)
		}
		end = j + 1
	}
	return start, end, end < len(now)
}

// closing returns the index of the token that closes tokens[i], or i unless that opens a parenthesis.
func closing(tokens []token, i int) int {
	for depth := 0; i < len(tokens); i++ {
		switch tokens[i].text {
		case "(":
			depth++
		case ")":
			depth--
		}
		if depth <= 0 {
			break
		}
	}
	return i
}

// layout returns the part of a token's space that can change the meaning of code: a line break and the indentation.
func layout(space string) string {
	if i := strings.LastIndex(space, "\n"); i >= 0 {
		return space[i:]
	}
	return ""
}

// indentation returns that of the line of tokens[i].
func indentation(tokens []token, i int) string {
	for i > 0 && tokens[i-1].line == tokens[i].line {
		i--
	}
	return strings.TrimPrefix(layout(tokens[i].space), "\n")
}

func changedLines(before, after string) (first int, hunk string) {
	a, b := strings.Split(before, "\n"), strings.Split(after, "\n")
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b, first = a[1:], b[1:], first+1
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	var text strings.Builder
	for _, line := range a {
		text.WriteString("-" + line + "\n")
	}
	for _, line := range b {
		text.WriteString("+" + line + "\n")
	}
	return first + 1, text.String()
}
