package output

import (
	"bytes"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// JSONList writes a response as one line of JSON, without holding its list in memory. The result is what
// PrintJSON would write, with the list as the first field.
type JSONList struct {
	w       io.Writer
	head    string // the text before the list
	field   string
	started bool
}

// NewJSONList starts a response whose list has the given JSON name. It writes nothing yet.
func NewJSONList(w io.Writer, field string) *JSONList {
	return &JSONList{w: w, head: "{", field: field}
}

// SetNamespace adds the field "namespace". It must precede AppendJSON.
func (l *JSONList) SetNamespace(namespace string) {
	l.head = fmt.Sprintf(`{"namespace":%q,`, namespace)
}

// AppendJSON writes a page of entries.
func AppendJSON[M proto.Message](l *JSONList, entries []M) error {
	var page bytes.Buffer
	for _, entry := range entries {
		text, err := MarshalJSON(entry)
		if err != nil {
			return err
		}
		if l.started {
			page.WriteByte(',')
		} else {
			fmt.Fprintf(&page, "%s%q:[", l.head, l.field)
		}
		l.started = true
		page.Write(text)
	}
	_, err := page.WriteTo(l.w)
	return err
}

// Close writes the other fields of the response, which are those of rest.
func (l *JSONList) Close(rest proto.Message) error {
	text, err := MarshalJSON(rest)
	if err != nil {
		return err
	}
	before, fields := []byte(l.head), text[1:]
	if l.started {
		before = []byte("],")
	}
	if string(fields) == "}" {
		before = bytes.TrimSuffix(before, []byte(","))
	}
	_, err = fmt.Fprintf(l.w, "%s%s\n", before, fields)
	return err
}

// Abort ends the line after a failure. It leaves the JSON unfinished, so that no reader takes the list for complete.
func (l *JSONList) Abort() {
	if l.started {
		fmt.Fprintln(l.w)
	}
}
