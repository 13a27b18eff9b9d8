package config

import (
	"bytes"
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

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/input/yamldoc"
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
		var err error
		if s.value, err = decodeYAML(s.name, []byte(text)); err != nil {
			return err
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

// decodeYAML returns the value of a file or variable. origin names it in errors.
func decodeYAML(origin string, data []byte) (value any, err error) {
	root, err := yamldoc.Parse(bytes.NewReader(data))
	if invalid, ok := errors.AsType[*yamldoc.Error](err); ok {
		return nil, Errorf(invalid.Hint(), "%s: %v", origin, invalid)
	}
	if root != nil {
		err = root.Decode(&value)
	}
	switch {
	case err == nil:
		return value, nil
	case !strings.Contains(err.Error(), " line "): // such errors quote a value, which may be a secret
		return nil, Errorf("check the indentation, and quote values that start with punctuation", "%s: invalid YAML", origin)
	}
	return nil, Errorf("", "%s: %s", origin, oneLine(err))
}

// checkText refuses slips in the strings of a decoded setting. name is its source.
func (f field) checkText(name string, value reflect.Value) (err error) {
	switch value.Kind() {
	case reflect.String:
		switch {
		case f.secret():
			_, err = parse.Secret(value.String())
		case f.isPath():
			err = parse.Path(value.String())
		default:
			err = parse.Text(value.String())
		}
		if err != nil {
			return Errorf("", "%s: %v", name, err)
		}
	case reflect.Slice, reflect.Map:
		for key, item := range value.Seq2() {
			err = cmp.Or(err, f.checkText(fmt.Sprintf("%s[%v]", name, key), item))
		}
	case reflect.Struct:
		for _, child := range fieldsOf(value.Type()) {
			err = cmp.Or(err, child.checkText(name+"."+child.key, value.FieldByIndex(child.Index)))
		}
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
		return text, parse.Text(text)
	case to == durationType:
		want = "a duration such as 500ms, 30s, 1h30m or 30d"
		value, err = str2duration.ParseDuration(text)
	case to.Kind() == reflect.Bool:
		want = "true or false"
		value, err = strconv.ParseBool(text)
	case from.Kind() == reflect.Float64 && (zero.CanInt() || zero.CanUint()): // text is 10 for YAML's 10.000
		err = parse.ErrNotInteger
	case zero.CanInt():
		want = "an integer in decimal digits"
		value, err = parse.Int(text, to.Bits())
	case zero.CanUint():
		want = "a non-negative integer in decimal digits"
		value, err = parse.Uint(text, to.Bits())
	case zero.CanFloat():
		want = "a number"
		value, err = parse.Float(text)
	case to.Kind() == reflect.String && from.Kind() != reflect.String:
		return nil, errors.New("must be a string; quote values that look like numbers or booleans")
	case to.Kind() == reflect.Slice && from.Kind() == reflect.String:
		value = parse.List(text)
	}
	if errors.Is(err, parse.ErrNotInteger) {
		return nil, err
	}
	if err != nil {
		return nil, cmp.Or(parse.Text(text), errors.New("must be "+want))
	}
	return value, nil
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
