package main

import (
	"regexp"
	"strings"
)

var lexeme = regexp.MustCompile(`\w+|[-+*/%&|^<>=!:]=+|&&|\|\||\+\+|--|\S`)

// A token is a word, an operator or a punctuation mark.
type token struct {
	space string // the white space and comments before it
	text  string
	line  int
}

// tokenize splits a file. The last token has no text, and holds the space at the end.
func tokenize(text string) []token {
	var tokens []token
	var offset, end, number int
	for line := range strings.Lines(text) {
		code := strings.TrimSuffix(line, "\n")
		if at := comment.FindStringIndex(code); at != nil {
			code = code[:at[0]]
		}
		for _, at := range lexeme.FindAllStringIndex(code, -1) {
			tokens = append(tokens, token{text[end : offset+at[0]], code[at[0]:at[1]], number})
			end = offset + at[1]
		}
		offset += len(line)
		number++
	}
	return append(tokens, token{space: text[end:], line: number})
}

func join(tokens []token) string {
	var text strings.Builder
	for _, t := range tokens {
		text.WriteString(t.space + t.text)
	}
	return text.String()
}

// scoring gives the points of an alignment.
type scoring struct {
	same      func(i int) int // for token i of the pattern and an equal token
	different int             // for a pair of unequal tokens
	unpaired  int             // for a token without a partner, except before and after the pattern
}

// align pairs the tokens of pattern, in order, with tokens of text so that the score is highest.
// partner[i] is the index in text that goes with pattern[i], or -1.
func align(pattern, text []token, points scoring) (partner []int, score int) {
	pair := func(i, j int) int {
		if pattern[i].text == text[j].text {
			return points.same(i)
		}
		return points.different
	}
	// best[i][j] is the highest score of pattern[:i] against a suffix of text[:j].
	best := make([][]int, len(pattern)+1)
	best[0] = make([]int, len(text)+1)
	for i := range pattern {
		above, row := best[i], make([]int, len(text)+1)
		row[0] = above[0] + points.unpaired
		for j := range text {
			row[j+1] = max(above[j]+pair(i, j), above[j+1]+points.unpaired, row[j]+points.unpaired)
		}
		best[i+1] = row
	}
	i, j := len(pattern), 0
	for end, score := range best[i] {
		if score > best[i][j] {
			j = end
		}
	}
	partner, score = make([]int, len(pattern)), best[i][j]
	// Of equally good partners, the traceback takes the earlier one, so added code follows what it extends.
	for i > 0 {
		switch {
		case j > 0 && best[i][j] == best[i][j-1]+points.unpaired:
			j--
		case j > 0 && best[i][j] == best[i-1][j-1]+pair(i-1, j-1):
			i, j = i-1, j-1
			partner[i] = j
		default:
			i--
			partner[i] = -1
		}
	}
	return partner, score
}
