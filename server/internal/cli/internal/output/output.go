// Package output formats the results of commands as text or JSON. Text that comes from another client or
// from a file must pass through Printable, which Table and the formatting functions do themselves.
package output

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// Format is the value of --output.
type Format int

const (
	Text Format = iota
	JSON
)

func (f *Format) String() string {
	if *f == JSON {
		return "json"
	}
	return "text"
}

func (f *Format) Set(s string) error {
	switch s {
	case "text":
		*f = Text
	case "json":
		*f = JSON
	default:
		return fmt.Errorf("must be text or json")
	}
	return nil
}

func (f *Format) Type() string { return "format" }

// ErrWriter records the first write error, so that a command whose output was lost can fail.
type ErrWriter struct {
	w   io.Writer
	err error
}

// NewErrWriter returns an ErrWriter that writes to w.
func NewErrWriter(w io.Writer) *ErrWriter { return &ErrWriter{w: w} }

// Err returns the first write error.
func (o *ErrWriter) Err() error { return o.err }

func (o *ErrWriter) Write(b []byte) (int, error) {
	n, err := o.w.Write(b)
	if o.err == nil {
		o.err = err
	}
	return n, err
}

// MarshalJSON encodes m as compact JSON, without the random whitespace that protojson inserts.
func MarshalJSON(m proto.Message) ([]byte, error) {
	raw, err := protojson.Marshal(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Compact(&out, raw)
	return out.Bytes(), err
}

// PrintJSON writes m as one line of JSON.
func PrintJSON(w io.Writer, m proto.Message) error {
	line, err := MarshalJSON(m)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s\n", line)
	return err
}

// Table writes aligned columns under a header row. Empty cells are shown as "-".
type Table struct {
	w    *tabwriter.Writer
	rows int
}

// tableBlockRows is the number of rows after the header that a Table holds in memory, and aligns with each other.
const tableBlockRows = 1000

// NewTable starts a table. A table of up to tableBlockRows is not written until Flush.
func NewTable(w io.Writer, header ...string) *Table {
	t := &Table{w: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	t.Row(header...)
	return t
}

// Row adds a row.
func (t *Table) Row(cells ...string) {
	for i, c := range cells {
		cells[i] = Printable(cmp.Or(c, "-"))
	}
	if t.rows > 1 && (t.rows-1)%tableBlockRows == 0 {
		_ = t.w.Flush() // ErrWriter records the error
	}
	t.rows++
	fmt.Fprintln(t.w, strings.Join(cells, "\t"))
}

// Flush writes the table.
func (t *Table) Flush() error { return t.w.Flush() }

// Printable quotes s if it contains control or invisible characters or invalid UTF-8, so that
// untrusted text cannot inject terminal escapes, reverse the rest of a line or break a table.
func Printable(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) || r == '\ufffd'
	}) {
		return s
	}
	return strconv.Quote(s)
}

// Enum turns an enum name such as OUTCOME_DEADLOCK_VICTIM into "deadlock victim".
func Enum(name, prefix string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, prefix), "_", " "))
}

// Duration rounds d for display. It returns "" for nil.
func Duration(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return RoundDuration(d.AsDuration())
}

// RoundDuration formats d with a precision that suits its size.
func RoundDuration(d time.Duration) string {
	switch {
	case d >= time.Minute:
		d = d.Round(time.Second)
	case d >= 10*time.Second:
		d = d.Round(100 * time.Millisecond)
	case d >= time.Second:
		d = d.Round(10 * time.Millisecond)
	case d >= time.Millisecond:
		d = d.Round(10 * time.Microsecond)
	}
	return d.String()
}

// Pluralize formats a count with its noun: "1 client", "2 clients".
func Pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

var plainWordPattern = regexp.MustCompile(`^[\w./-]+$`)

// ShellQuote quotes a word for a POSIX shell, if necessary.
func ShellQuote(word string) string {
	if plainWordPattern.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
