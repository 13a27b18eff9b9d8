package jsoncodec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// diagnose finds out why protojson rejected data. It walks the JSON alongside the message
// descriptor and reports the first problem. For example, {"claims":[{"name":5}]} yields
// "claims[0].name: expected a string, got 5".
func diagnose(data []byte, message protoreflect.MessageDescriptor) *v1.Error {
	if len(bytes.TrimSpace(data)) == 0 {
		return apierror.Invalid("body", "empty", "send a JSON object, such as {}")
	}
	var document json.RawMessage
	if err := json.Unmarshal(data, &document); err != nil {
		return syntaxError(data, err)
	}
	w := walker{data: data, decoder: json.NewDecoder(bytes.NewReader(data))}
	w.decoder.UseNumber()
	if detail := w.checkMessage(w.next(), message, ""); detail != nil {
		return detail
	}
	return apierror.Invalid("body", "not a valid "+string(message.FullName()), "")
}

// syntaxError reports malformed JSON with its line and column.
func syntaxError(data []byte, err error) *v1.Error {
	offset := int64(len(data))
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		offset = min(syntax.Offset, offset)
	}
	before := data[:offset]
	line := bytes.Count(before, []byte("\n")) + 1
	column := len(before) - (bytes.LastIndexByte(before, '\n') + 1)
	detail := apierror.Invalid("body",
		fmt.Sprintf("invalid JSON at line %d, column %d: %s", line, max(column, 1), err), "")
	detail.Hint = "check the quotes, commas and braces near that position"
	return detail
}

// walker checks syntactically valid JSON against a message descriptor. Each check method takes the
// first token of a value and consumes the rest of that value.
type walker struct {
	data    []byte
	decoder *json.Decoder
	raw     []byte // source text of the last token
}

// next returns the next token.
func (w *walker) next() json.Token {
	start := w.decoder.InputOffset()
	token, err := w.decoder.Token()
	if err != nil {
		return nil
	}
	w.raw = bytes.TrimLeft(w.data[start:w.decoder.InputOffset()], " \t\r\n,:")
	return token
}

func (w *walker) checkMessage(token json.Token, message protoreflect.MessageDescriptor, path string) *v1.Error {
	if token != json.Delim('{') {
		return apierror.Invalid(cmp.Or(path, "body"), typeMismatch("an object", token), "")
	}
	seen := map[protoreflect.FullName]protoreflect.FieldDescriptor{} // keyed by field and by oneof
	for w.decoder.More() {
		name, _ := w.next().(string)
		field := fieldByName(message, name)
		if field == nil {
			return unknownFieldError(message, path, name)
		}
		fieldPath := joinPath(path, string(field.Name()))
		if seen[field.FullName()] != nil {
			return apierror.Invalid(fieldPath, "duplicate field", "at most once")
		}
		seen[field.FullName()] = field
		token := w.next()
		if token == nil {
			continue // null leaves a field unset
		}
		if oneof := field.ContainingOneof(); oneof != nil {
			if other := seen[oneof.FullName()]; other != nil {
				return apierror.Invalid(fieldPath, "conflicts with "+string(other.Name()), oneofChoices(oneof))
			}
			seen[oneof.FullName()] = field
		}
		if detail := w.checkField(token, field, fieldPath); detail != nil {
			return detail
		}
	}
	w.next() // closing delimiter
	return nil
}

func (w *walker) checkField(token json.Token, field protoreflect.FieldDescriptor, path string) *v1.Error {
	if !field.IsList() {
		return w.checkValue(token, field, path)
	}
	if token != json.Delim('[') {
		return apierror.Invalid(path, typeMismatch("an array", token), "")
	}
	for i := 0; w.decoder.More(); i++ {
		if detail := w.checkValue(w.next(), field, fmt.Sprintf("%s[%d]", path, i)); detail != nil {
			return detail
		}
	}
	w.next() // closing delimiter
	return nil
}

// checkValue checks a singular field or one element of a repeated field.
func (w *walker) checkValue(token json.Token, field protoreflect.FieldDescriptor, path string) *v1.Error {
	message := field.Message()
	isTimestamp := message != nil && message.FullName() == "google.protobuf.Timestamp"
	if message != nil && message.FullName() != "google.protobuf.Duration" && !isTimestamp {
		return w.checkMessage(token, message, path)
	}
	if _, composite := token.(json.Delim); !composite && w.parserAccepts(field) {
		return nil
	}
	switch {
	case isTimestamp:
		return apierror.Invalid(path, describe(token)+" is not a time", `RFC 3339, such as "2027-01-31T12:00:00Z"`)
	case message != nil:
		return durationError(field, token, path)
	case field.Enum() != nil:
		return enumError(field.Enum(), token, path)
	case field.Kind() == protoreflect.StringKind:
		return w.stringError(token, path)
	case field.Kind() == protoreflect.BoolKind:
		return apierror.Invalid(path, typeMismatch("true or false", token), "")
	}
	return integerError(field, token, path)
}

// parserAccepts reports whether protojson accepts the last token as a value of field. Asking the
// parser avoids duplicating its rules for numbers, enums and durations.
func (w *walker) parserAccepts(field protoreflect.FieldDescriptor) bool {
	format := `{%q:%s}`
	if field.IsList() {
		format = `{%q:[%s]}`
	}
	body := fmt.Appendf(nil, format, field.JSONName(), w.raw)
	return protojson.Unmarshal(body, dynamicpb.NewMessage(field.ContainingMessage())) == nil
}

func (w *walker) stringError(token json.Token, path string) *v1.Error {
	problem := typeMismatch("a string", token)
	if _, ok := token.(string); ok {
		problem = "invalid escape sequence"
		if !utf8.Valid(w.raw) {
			problem = "not valid UTF-8"
		}
	}
	return apierror.Invalid(path, problem, "")
}

// integerError reports a value that is not an integer or overflows the field's type.
func integerError(field protoreflect.FieldDescriptor, token json.Token, path string) *v1.Error {
	text, _ := token.(string)
	if number, ok := token.(json.Number); ok {
		text = number.String()
	}
	var err error
	var limit string
	switch field.Kind() {
	case protoreflect.Int32Kind:
		_, err = strconv.ParseInt(text, 10, 32)
		limit = fmt.Sprintf("from %d to %d", math.MinInt32, math.MaxInt32)
	case protoreflect.Int64Kind:
		_, err = strconv.ParseInt(text, 10, 64)
		limit = fmt.Sprintf("from %d to %d", math.MinInt64, math.MaxInt64)
	case protoreflect.Uint32Kind:
		_, err = strconv.ParseUint(strings.TrimPrefix(text, "-"), 10, 32)
		limit = fmt.Sprintf("from 0 to %d", uint32(math.MaxUint32))
	case protoreflect.Uint64Kind:
		_, err = strconv.ParseUint(strings.TrimPrefix(text, "-"), 10, 64)
		limit = fmt.Sprintf("from 0 to %d", uint64(math.MaxUint64))
	}
	switch field.Name() {
	case "priority":
		limit = protoconv.PriorityLimit
	case "page_size":
		limit = protoconv.PageSizeLimit
	}
	problem := typeMismatch("an integer", token)
	if errors.Is(err, strconv.ErrRange) || err == nil && strings.HasPrefix(text, "-") {
		problem = describe(token) + " is out of range"
	}
	return apierror.Invalid(path, problem, limit)
}

func enumError(enum protoreflect.EnumDescriptor, token json.Token, path string) *v1.Error {
	var known []string
	for i := 1; i < enum.Values().Len(); i++ {
		known = append(known, string(enum.Values().Get(i).Name()))
	}
	reason := apierror.InvalidArgument
	if enum.FullName() == "holdfast.v1.Mode" {
		reason = apierror.InvalidMode
	}
	detail := apierror.ForField(reason, path, describe(token)+" is not a valid value", "")
	detail.Hint = "one of " + strings.Join(known, ", ")
	return detail
}

// durationError reports a malformed duration, or one beyond protojson's range of 10,000 years.
func durationError(field protoreflect.FieldDescriptor, token json.Token, path string) *v1.Error {
	allowed := protoconv.DurationRangeOf(field)
	text, _ := token.(string)
	number, ok := strings.CutSuffix(text, "s")
	if ok && strings.Trim(number, "-.0123456789") == "" {
		// On overflow ParseFloat returns an infinity, which compares correctly below.
		value, _ := strconv.ParseFloat(number, 64)
		switch {
		case value > allowed.Max.Seconds():
			return allowed.TooLongError(path, apierror.Truncate(text))
		case value < -allowed.Max.Seconds():
			return allowed.NegativeError(path)
		}
	}
	detail := apierror.ForField(allowed.Reason, path, describe(token)+" is not a duration", "")
	detail.Hint = `use seconds, such as "30s" or "0.5s"`
	return detail
}

func fieldByName(message protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if field := message.Fields().ByJSONName(name); field != nil {
		return field
	}
	return message.Fields().ByName(protoreflect.Name(name))
}

func unknownFieldError(message protoreflect.MessageDescriptor, path, name string) *v1.Error {
	known := make([]string, message.Fields().Len())
	for i := range known {
		known[i] = message.Fields().Get(i).JSONName()
	}
	slices.Sort(known)
	detail := apierror.Invalid(joinPath(path, apierror.Truncate(name)), "unknown field", "")
	detail.Hint = "valid fields are " + strings.Join(known, ", ")
	if len(known) == 0 {
		detail.Hint = "this message has no fields"
	}
	return detail
}

// oneofChoices lists the fields of a oneof for an error message.
func oneofChoices(oneof protoreflect.OneofDescriptor) string {
	names := make([]string, oneof.Fields().Len())
	for i := range names {
		names[i] = string(oneof.Fields().Get(i).Name())
	}
	return "one of " + strings.Join(names, ", ")
}

func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// typeMismatch describes a value of the wrong JSON type.
func typeMismatch(want string, got json.Token) string {
	return "expected " + want + ", got " + describe(got)
}

// describe formats a JSON value for an error message, truncating long values.
func describe(token json.Token) string {
	switch t := token.(type) {
	case nil:
		return "null"
	case string:
		return fmt.Sprintf("%q", apierror.Truncate(t))
	case json.Delim:
		if t == '[' {
			return "an array"
		}
		return "an object"
	}
	return apierror.Truncate(fmt.Sprint(token))
}
