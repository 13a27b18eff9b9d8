package config

import (
	"encoding"
	"fmt"
	"reflect"
	"regexp"
)

// secretParameter matches the credentials that are commonly put in the query of a URL, such as Azure's sig.
var secretParameter = regexp.MustCompile(`(?i)([?&][\w.-]*(?:sig|signature|secret|password|key|token)=)[^&]*`)

// Redacted returns the settings in the structure of the configuration file, for encoding as YAML or
// JSON. It replaces secrets, and omits settings that have neither a value nor a default.
func (c *Config) Redacted() map[string]any { return redactSection(reflect.ValueOf(c).Elem()) }

func redactSection(section reflect.Value) map[string]any {
	values := map[string]any{}
	for _, f := range fieldsOf(section.Type()) {
		switch v := section.FieldByIndex(f.Index); {
		case isSection(f.Type):
			if nested := redactSection(v); len(nested) > 0 {
				values[f.key] = nested
			}
		case v.IsZero() && f.Tag.Get("default") == "":
		case f.secret():
			values[f.key] = "REDACTED"
		default:
			values[f.key] = redactValue(reflect.Indirect(v))
		}
	}
	return values
}

func redactValue(v reflect.Value) any {
	if _, ok := v.Interface().(encoding.TextMarshaler); ok {
		return v.Interface()
	}
	switch {
	case v.Type() == durationType:
		return fmt.Sprint(v.Interface())
	case v.Kind() == reflect.String:
		return secretParameter.ReplaceAllString(v.String(), "${1}REDACTED")
	case isSection(v.Type()):
		return redactSection(v)
	case v.Kind() == reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = redactValue(v.Index(i))
		}
		return items
	}
	return v.Interface()
}
