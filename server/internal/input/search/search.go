// Package search decides whether a text matches what an operator has typed into a search.
package search

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Matcher returns a function that reports whether a text contains query. It ignores case, and whether an accented
// letter is one code point or several (HF-9.6). The function is not safe for concurrent use.
func Matcher(query string) func(text string) bool {
	needle := fold(nil, query)
	var buf []byte
	return func(text string) bool {
		buf = fold(buf, text)
		return bytes.Contains(buf, needle)
	}
}

// fold returns the form in which texts are compared. It may overwrite buf.
func fold(buf []byte, text string) []byte {
	buf = append(buf[:0], text...)
	for i, c := range buf {
		switch {
		case c >= utf8.RuneSelf:
			return foldUnicode(buf[:0], text)
		case 'A' <= c && c <= 'Z':
			buf[i] = c + 'a' - 'A'
		}
	}
	return buf
}

// foldUnicode goes through upper case, because a letter can have several lower-case forms, such as σ and ς. It
// composes twice, because some letters are composed in only one case, such as İ and ǰ.
func foldUnicode(buf []byte, text string) []byte {
	for _, c := range norm.NFC.String(text) {
		buf = utf8.AppendRune(buf, unicode.ToLower(unicode.ToUpper(c)))
	}
	return norm.NFC.Bytes(buf)
}
