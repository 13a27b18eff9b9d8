package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/go-viper/mapstructure/v2"
	"github.com/xhit/go-str2duration/v2"
	"go.yaml.in/yaml/v3"
)

const referenceHint = "see docs/reference/configuration.md"

// source is the value that the default, the file, a variable or a flag gives to a setting.
type source struct {
	name  string // for errors
	value any    // nil if the source has no value
}

// decode replaces the value of target, unless the source has none.
func (s source) decode(target reflect.Value) error {
	if s.value == nil {
		return nil
	}
	if text, ok := s.value.(string); ok && isStructured(target.Type()) {
		if yaml.Unmarshal([]byte(text), &s.value) != nil {
			return Errorf(referenceHint, "%s: must be valid YAML or JSON", s.name)
		}
		if err := checkKeys(s.name, "", s.value, target.Type()); err != nil {
			return err
		}
	}
	target.SetZero()
	decoder, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result:     target.Addr().Interface(),
		TagName:    "key",
		DecodeHook: mapstructure.ComposeDecodeHookFunc(convert, mapstructure.TextUnmarshallerHookFunc()),
	})
	if err != nil {
		return err
	}
	err = decoder.Decode(s.value)
	if cause, ok := errors.AsType[*mapstructure.DecodeError](err); ok {
		return Errorf(referenceHint, "%s%s: %s", s.name, cause.Name(), oneLine(cause.Unwrap()))
	}
	return err
}

// convert parses a scalar as the given type. Its errors omit the value, which may be a secret.
func convert(from, to reflect.Type, value any) (any, error) {
	var (
		text, zero = fmt.Sprint(value), reflect.Zero(to)
		want       string
		err        error
	)
	switch {
	case isText(to):
		value = text
	case to == durationType:
		want = "a duration such as 500ms, 30s, 1h30m or 30d"
		value, err = str2duration.ParseDuration(text)
	case to.Kind() == reflect.Bool:
		want = "true or false"
		value, err = strconv.ParseBool(text)
	case zero.CanInt():
		want = "an integer"
		value, err = strconv.ParseInt(text, 10, to.Bits())
	case zero.CanUint():
		want = "a non-negative integer"
		value, err = strconv.ParseUint(text, 10, to.Bits())
	case zero.CanFloat():
		want = "a number"
		value, err = strconv.ParseFloat(text, to.Bits())
	case to.Kind() == reflect.String && from.Kind() != reflect.String:
		return nil, errors.New("must be a string; quote values that look like numbers or booleans")
	case to.Kind() == reflect.Slice && from.Kind() == reflect.String:
		value = splitList(text)
	}
	if err != nil {
		return nil, errors.New("must be " + want)
	}
	return value, nil
}

func splitList(text string) []string {
	items := []string{}
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// checkKeys rejects the keys in value that t does not define, and blank strings. path is the full key of value.
func checkKeys(origin, path string, value any, t reflect.Type) error {
	if items, ok := value.([]any); ok && t.Kind() == reflect.Slice {
		for i, item := range items {
			if err := checkKeys(origin, fmt.Sprintf("%s[%d]", path, i), item, t.Elem()); err != nil {
				return err
			}
		}
	}
	if value == nil && t.Kind() == reflect.String { // a template that leaves encryption.key blank must not disable encryption
		return Errorf("set a value, or remove the key", "%s: %s has no value", origin, path)
	}
	if value == nil || !isSection(t) {
		return nil
	}
	values, ok := value.(map[string]any)
	if !ok {
		return Errorf(referenceHint, "%s: %s must be a mapping of keys to values", origin, cmp.Or(path, "the file"))
	}
	if path != "" {
		path += "."
	}
	fields := fieldsOf(t)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		i := slices.IndexFunc(fields, func(f field) bool { return f.key == key })
		if i < 0 {
			return Errorf(suggestKey(path, key, t), "%s: unknown key %q", origin, path+key)
		}
		if err := checkKeys(origin, path+key, values[key], fields[i].Type); err != nil {
			return err
		}
	}
	return nil
}

// maxTypoDistance is the largest edit distance at which a name is taken for a misspelling.
const maxTypoDistance = 2

// suggestKey returns a hint for a key that is misspelled or belongs in a section of t.
func suggestKey(path, key string, t reflect.Type) string {
	hint, best := referenceHint, maxTypoDistance+1
	for _, f := range allFieldsOf(t) {
		for _, name := range []string{f.key, f.Tag.Get("key"), f.flag()} {
			if distance := levenshtein.ComputeDistance(strings.ToLower(key), name); distance < best {
				hint, best = fmt.Sprintf("did you mean %q?", path+f.key), distance
				if depth := strings.Count(f.key, "."); depth > 0 {
					hint += " Write it as nested keys: " + strings.ReplaceAll(f.key, ".", ": {") + ": ..." + strings.Repeat("}", depth)
				}
			}
		}
	}
	return hint
}
