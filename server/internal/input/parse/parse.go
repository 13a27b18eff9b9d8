// Package parse has one parser for each kind of value that an operator types: text, paths, URLs and numbers.
// Flags, variables and YAML files all use it, so that a value means the same everywhere (HF-13.1).
//
// A value that is almost certainly a slip is refused, because trimming or expanding it would be a guess.
// Errors name the cause but never quote the value, which may be a secret.
package parse

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

var secretPattern = regexp.MustCompile(`hf[at]_[0-9a-f_]{64}|eyJ[\w-]+\.eyJ|PRIVATE KEY-----`)

// ContainsSecret reports whether s contains an admin token, an API token, a JWT or a PEM-encoded private key.
func ContainsSecret(s string) bool { return secretPattern.MatchString(s) }

// Visible refuses what cannot be seen in a value: control and zero-width characters, and surrounding white space.
func Visible(s string) error {
	for _, r := range s {
		switch {
		case r == '\r':
			return errors.New("contains a carriage return, as from a file with Windows (CRLF) line ends")
		case r == '\n':
			return errors.New("contains a line break")
		case r == '\ufeff':
			return errors.New("contains a byte order mark (U+FEFF)")
		// The zero-width joiners are absent, because several scripts need them.
		case unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control), r == '\u200b', r == '\u2060':
			return fmt.Errorf("contains the invisible character %U", r)
		}
	}
	if s != strings.TrimSpace(s) {
		return errors.New("begins or ends with white space")
	}
	return nil
}

// Text is like Visible, but also refuses the quotes that `docker run --env-file` and cmd.exe leave in a value.
func Text(s string) error {
	if err := Visible(s); err != nil {
		return err
	}
	const quotes = "\"'\u2018\u2019\u201c\u201d"
	first, size := utf8.DecodeRuneInString(s)
	last, _ := utf8.DecodeLastRuneInString(s[size:])
	if strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last) {
		return errors.New("is enclosed in quotes, which would be part of the value")
	}
	return nil
}

// Secret returns a secret without surrounding white space, which is never part of one.
func Secret(s string) (string, error) {
	s = strings.TrimSpace(s)
	return s, Text(s)
}

// Name is like Visible for each segment of a lock name or prefix.
func Name(s string) error {
	for segment := range strings.SplitSeq(s, "/") {
		if err := Visible(segment); err != nil {
			return fmt.Errorf("has a segment that %w", err)
		}
	}
	return nil
}

const unexpanded = "contains a variable that has not been expanded"

var (
	templatePattern = regexp.MustCompile(`\$[{(]|\{\{`)
	variablePattern = regexp.MustCompile(templatePattern.String() + `|(^|/)\$[A-Za-z_]|^%\w+%`)
)

// Literal refuses ${NAME}, $(NAME) and {{ NAME }}. It accepts $SYS and %2E%2E, which occur in lock names.
func Literal(s string) error {
	if templatePattern.MatchString(s) {
		return errors.New(unexpanded)
	}
	return nil
}

// Address is like Literal for a host, with or without a scheme and port. It also refuses $NAME and %NAME%.
func Address(s string) error {
	if variablePattern.MatchString(s) {
		return errors.New(unexpanded)
	}
	return nil
}

var pathSlips = []struct {
	pattern *regexp.Regexp
	problem string
}{
	{regexp.MustCompile(`^~[\w.-]*(/|$)`), "begins with a ~ that no shell has expanded; write the full path"},
	{variablePattern, unexpanded},
	{regexp.MustCompile(`^--`), "begins with --, so it looks like a flag that follows a missing value"},
	{regexp.MustCompile(`\s#(\s|$)`), "contains a # comment, which would be part of the path"},
	{regexp.MustCompile(`(?i)^([a-z][a-z0-9+.-]+://|(s3|gs|azblob|file|https?|awskms):)`), "looks like a URL, but would be used as a local path"},
}

// Path checks the path of a file or directory, which may be empty. It performs no I/O.
func Path(s string) error {
	if ContainsSecret(s) { // the error from opening it would reveal it
		return errors.New("expected the path of a file, not the token or key itself")
	}
	if err := Text(s); err != nil {
		return err
	}
	for _, slip := range pathSlips {
		if slip.pattern.MatchString(s) {
			return errors.New(slip.problem)
		}
	}
	return nil
}

// URL parses an http or https URL that has a host and no credentials.
func URL(s string) (*url.URL, error) {
	if err := Text(s); err != nil {
		return nil, err
	}
	u, err := url.Parse(s)
	switch {
	case strings.ContainsFunc(s, unicode.IsSpace):
		return nil, errors.New("contains white space")
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "", u.User != nil:
		return nil, errors.New("must be an http:// or https:// URL without credentials")
	case strings.Contains(u.Host, ","):
		return nil, errors.New("must be one URL, not a list")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return nil, errors.New("must have a port between 1 and 65535")
	}
	return u, nil
}

var decimalPattern = regexp.MustCompile(`^([-+]?)(?:0_?)*(\d+(?:_\d+)*)$`)

// ErrNotInteger is the error for a number such as 10.000, which is ten to some readers and ten thousand to others.
var ErrNotInteger = errors.New("must be an integer in decimal digits, without a point or an exponent")

// Decimal returns an integer without leading zeros, a plus sign or underscores, so that no other parser can
// take it for an octal number. It refuses other bases.
func Decimal(s string) (string, error) {
	match := decimalPattern.FindStringSubmatch(s)
	if match == nil && floatPattern.MatchString(s) {
		return "", ErrNotInteger
	}
	if match == nil {
		return "", errors.New("must be an integer in decimal digits")
	}
	return strings.TrimPrefix(match[1], "+") + strings.ReplaceAll(match[2], "_", ""), nil
}

// Int parses a decimal integer that fits in the given number of bits.
func Int(s string, bits int) (int64, error) {
	digits, err := Decimal(s)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(digits, 10, bits)
}

// Uint is like Int for an integer that is not negative.
func Uint(s string, bits int) (uint64, error) {
	digits, err := Decimal(s)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(digits, 10, bits)
}

var floatPattern = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$`)

// Float parses a finite decimal number.
func Float(s string) (float64, error) {
	x, err := strconv.ParseFloat(s, 64)
	if err != nil || !floatPattern.MatchString(s) {
		return 0, errors.New("must be a decimal number such as 0.5")
	}
	return x, nil
}

// List splits a comma-separated list, and drops white space and empty items.
func List(s string) []string {
	items := []string{}
	for item := range strings.SplitSeq(s, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}
