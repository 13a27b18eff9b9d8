package jsoncodec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// errorPattern matches the line, the column and the cause in an error of protojson, which has them only as text.
var errorPattern = regexp.MustCompile(`\(line (\d+):(\d+)\): (.{0,128})`)

// limits has the range of an integer field by its name, or else by its type.
var limits = map[string]string{
	"priority":  protoconv.PriorityLimit,
	"page_size": protoconv.PageSizeLimit,
	"int32":     fmt.Sprintf("from %d to %d", math.MinInt32, math.MaxInt32),
	"int64":     fmt.Sprintf("from %d to %d", math.MinInt64, math.MaxInt64),
	"uint32":    fmt.Sprintf("from 0 to %d", uint32(math.MaxUint32)),
	"uint64":    fmt.Sprintf("from 0 to %d", uint64(math.MaxUint64)),
}

// diagnose replaces the position in protojson's error with the path of the field, and adds what the field accepts
// (HF-10.6). For example, {"claims":[{"name":5}]} yields "claims[0].name: invalid value for string field name: 5".
func diagnose(data []byte, message protoreflect.MessageDescriptor, err error) *v1.Error {
	if len(bytes.TrimSpace(data)) == 0 {
		return apierror.Invalid("body", "empty", "send a JSON object, such as {}")
	}
	w := walker{decoder: json.NewDecoder(bytes.NewReader(data))}
	var line, column int
	if match := errorPattern.FindStringSubmatch(err.Error()); match != nil {
		line, _ = strconv.Atoi(match[1])
		column, _ = strconv.Atoi(match[2])
		w.offset, w.cause = offsetOf(data, line, column), strings.ToValidUTF8(match[3], "?")
	} else if escape := bytes.LastIndex(data, []byte(`\u`)); escape >= 0 && json.Valid(data) {
		// protojson reports the end of the input if there is no room for the second half of a surrogate pair.
		w.offset, w.cause = int64(escape), "invalid escape sequence"
	} else {
		return apierror.Invalid("body", "incomplete or too deeply nested JSON", "")
	}
	w.decoder.UseNumber()
	if detail := w.object(message, ""); detail != nil && !w.malformed {
		return detail
	}
	return apierror.WithHint(apierror.Invalid("body", fmt.Sprintf("invalid JSON at line %d, column %d: %s", line, column, w.cause), ""),
		"check the quotes, commas and braces near that position")
}

func offsetOf(data []byte, line, column int) int64 {
	rest := data
	for range line - 1 {
		_, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	for range column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest = rest[size:]
	}
	return int64(len(data) - len(rest))
}

// walker finds the token that protojson has rejected. Everything before it is valid. Each method consumes
// one value, and returns an error if the token is in it.
type walker struct {
	decoder   *json.Decoder
	offset    int64
	cause     string
	malformed bool // the decoder has rejected the syntax too
}

func (w *walker) next() (token json.Token, rejected bool) {
	token, err := w.decoder.Token()
	w.malformed = w.malformed || err != nil
	return token, w.malformed || w.decoder.InputOffset() > w.offset
}

func (w *walker) object(message protoreflect.MessageDescriptor, path string) *v1.Error {
	token, rejected := w.next()
	if rejected {
		return apierror.Invalid(cmp.Or(path, "body"), "expected an object", "")
	}
	if token == nil { // null leaves a field unset
		return nil
	}
	for w.decoder.More() {
		token, rejected := w.next()
		name, _ := token.(string)
		field := cmp.Or(message.Fields().ByJSONName(name), message.Fields().ByName(protoreflect.Name(name)))
		if field == nil {
			return unknownFieldError(message, joinPath(path, apierror.Truncate(name)))
		}
		fieldPath := joinPath(path, string(field.Name()))
		if rejected { // it is a duplicate, or the second field of a oneof
			return apierror.Invalid(fieldPath, w.cause, "")
		}
		walk := w.value
		if field.IsList() {
			walk = w.list
		}
		if detail := walk(field, fieldPath); detail != nil {
			return detail
		}
	}
	w.next() // closing delimiter
	return nil
}

func (w *walker) list(field protoreflect.FieldDescriptor, path string) *v1.Error {
	token, rejected := w.next()
	if rejected {
		return apierror.Invalid(path, "expected an array", "")
	}
	if token == nil {
		return nil
	}
	for i := 0; w.decoder.More(); i++ {
		if detail := w.value(field, fmt.Sprintf("%s[%d]", path, i)); detail != nil {
			return detail
		}
	}
	w.next() // closing delimiter
	return nil
}

// value walks a singular field or one element of a repeated field.
func (w *walker) value(field protoreflect.FieldDescriptor, path string) *v1.Error {
	message := field.Message()
	isTimestamp := message != nil && message.FullName() == "google.protobuf.Timestamp"
	if message != nil && message.FullName() != "google.protobuf.Duration" && !isTimestamp {
		return w.object(message, path)
	}
	token, rejected := w.next()
	switch {
	case !rejected:
		return nil
	case isTimestamp:
		return apierror.Invalid(path, "not a time", `RFC 3339, such as "2027-01-31T12:00:00Z"`)
	case message != nil:
		return durationError(field, token, path)
	case field.Enum() != nil:
		return enumError(field.Enum(), w.cause, path)
	}
	return apierror.Invalid(path, w.cause, cmp.Or(limits[string(field.Name())], limits[field.Kind().String()]))
}

func enumError(enum protoreflect.EnumDescriptor, cause, path string) *v1.Error {
	var known []string
	for i := 1; i < enum.Values().Len(); i++ {
		known = append(known, string(enum.Values().Get(i).Name()))
	}
	reason := apierror.InvalidArgument
	if enum.FullName() == "holdfast.v1.Mode" {
		reason = apierror.InvalidMode
	}
	return apierror.WithHint(apierror.ForField(reason, path, cause, ""),
		"one of "+strings.Join(known, ", "))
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
	detail := apierror.ForField(allowed.Reason, path, "not a duration", "")
	detail.Hint = `use seconds, such as "30s" or "0.5s"`
	return detail
}

func unknownFieldError(message protoreflect.MessageDescriptor, path string) *v1.Error {
	known := make([]string, message.Fields().Len())
	for i := range known {
		known[i] = message.Fields().Get(i).JSONName()
	}
	slices.Sort(known)
	detail := apierror.Invalid(path, "unknown field", "")
	detail.Hint = "valid fields are " + strings.Join(known, ", ")
	if len(known) == 0 {
		detail.Hint = "this message has no fields"
	}
	return detail
}

func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
