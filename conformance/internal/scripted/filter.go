package scripted

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
)

// Filter selects messages by their kind and fields.
type Filter struct {
	kind       string
	conditions []condition
}

type condition struct{ path, operator, value string }

var conditionSyntax = regexp.MustCompile(`^([a-z_.]+)(!=|<=|>=|=|<|>)([^=].*|)$`)

// ParseFilter parses a kind followed by conditions such as request_id!=$m. expand replaces the variables in a value.
func ParseFilter(words []string, expand func(field, value string) (string, error)) (Filter, error) {
	f := Filter{kind: words[0]}
	if _, known := requests[f.kind]; !known {
		return f, fmt.Errorf("unknown kind of message %q", f.kind)
	}
	for _, word := range words[1:] {
		parts := conditionSyntax.FindStringSubmatch(word)
		if parts == nil {
			return f, fmt.Errorf("%q is not a condition such as node=n1", word)
		}
		path := parts[1]
		value, err := expand(path, parts[3])
		if err != nil {
			return f, err
		}
		if err := checkCondition(f.kind, path, value); err != nil {
			return f, fmt.Errorf("%s: %w", word, err)
		}
		f.conditions = append(f.conditions, condition{path, parts[2], value})
	}
	return f, nil
}

const (
	integerSyntax  = `-?\d+`
	durationSyntax = `([\d.]+(ns|us|ms|s|m|h))+`
	booleanSyntax  = `true|false`
	claimSyntax    = `.+:(X|S|IS|IX|SIX|\d+/\d+)`
)

// checkCondition rejects a condition that could never hold, because it would satisfy any step that expects no message.
func checkCondition(kind, path, value string) error {
	syntax, common := map[string]string{"kind": strings.Join(slices.Sorted(maps.Keys(requests)), "|"), "node": "n1|n2|n3|other",
		"at": durationSyntax, "batch": integerSyntax, "session_id": integerSyntax, "pending": booleanSyntax, "cancelled": booleanSyntax,
		"min_epoch": `\d*`, "bearer": ".*"}[path]
	if kind == "acquire" && slices.Contains([]string{"name", "mode", "permits", "take", "numbered", "slots"}, path) {
		return errors.New("an SDK may send this field as a claim, so match claims=NAME:MODE instead")
	}
	if !common {
		for _, request := range requests[kind] {
			if _, f, err := findField(request.ProtoReflect(), path); err == nil {
				syntax = syntaxOf(f)
			}
		}
	}
	if syntax == "" {
		return fmt.Errorf("a message of kind %s has no field %s", kind, path)
	}
	if !regexp.MustCompile("^(" + syntax + ")$").MatchString(value) {
		return fmt.Errorf("the value must match %s", syntax)
	}
	return nil
}

// syntaxOf returns a regular expression for the text of a field.
func syntaxOf(f protoreflect.FieldDescriptor) string {
	syntax := integerSyntax
	switch {
	case f.Enum() != nil:
		var names []string
		for i := range f.Enum().Values().Len() {
			names = append(names, valueText(f, protoreflect.ValueOfEnum(f.Enum().Values().Get(i).Number())))
		}
		syntax = strings.Join(names, "|")
	case f.Kind() == protoreflect.BoolKind:
		syntax = booleanSyntax
	case f.Kind() == protoreflect.StringKind:
		syntax = ".*"
	case f.Message() != nil && f.Message().Name() == "Duration":
		syntax = durationSyntax
	case f.Message() != nil && f.Message().Name() == "Claim":
		syntax = claimSyntax
	}
	if f.IsList() {
		return fmt.Sprintf("|(%s)(,(%[1]s))*", syntax)
	}
	return syntax
}

// Matches reports whether the filter selects a message.
func (f Filter) Matches(m *Message) bool {
	return (f.kind == "any" || f.kind == m.Kind) && !slices.ContainsFunc(f.conditions, func(c condition) bool {
		got, err := m.Field(c.path)
		return err != nil || Compare(got, c.operator, c.value) != nil
	})
}

// Compare is like match.Compare, and also orders durations.
func Compare(left, operator, right string) error {
	a, err1 := time.ParseDuration(left)
	b, err2 := time.ParseDuration(right)
	if err1 != nil || err2 != nil {
		return match.Compare(left, operator, right)
	}
	if err := match.Compare(strconv.FormatInt(int64(a), 10), operator, strconv.FormatInt(int64(b), 10)); err != nil {
		return fmt.Errorf("%s %s %s is false", a, operator, b)
	}
	return nil
}
