package config

import (
	"cmp"
	"encoding"
	"reflect"
	"slices"
	"strings"
	"time"
)

const envPrefix = "HOLDFAST_"

// field is a setting or a section.
type field struct {
	reflect.StructField        // Index is relative to the root struct
	key                 string // full key, such as "tls.dir"
}

// fieldsOf returns the tagged fields of a struct type, without those of its sections.
func fieldsOf(t reflect.Type) []field {
	var fields []field
	for f := range t.Fields() {
		if key := f.Tag.Get("key"); key != "" {
			fields = append(fields, field{f, key})
		}
	}
	return fields
}

// allFieldsOf returns the fields of a struct type, with each section followed by its own fields.
func allFieldsOf(t reflect.Type) []field {
	var fields []field
	for _, f := range fieldsOf(t) {
		fields = append(fields, f)
		if isSection(f.Type) {
			for _, child := range allFieldsOf(f.Type) {
				child.key, child.Index = f.key+"."+child.key, slices.Concat(f.Index, child.Index)
				fields = append(fields, child)
			}
		}
	}
	return fields
}

// settingsOf returns the settings of a struct type and of all its sections.
func settingsOf(t reflect.Type) []field {
	return slices.DeleteFunc(allFieldsOf(t), func(f field) bool { return isSection(f.Type) })
}

// eachSection calls check on the sections that implement I, and returns the first error.
func eachSection[I any](c *Config, check func(I) error) error {
	root := reflect.ValueOf(c).Elem()
	for _, f := range allFieldsOf(root.Type()) {
		if section, ok := root.FieldByIndex(f.Index).Addr().Interface().(I); ok {
			if err := check(section); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f field) secret() bool { return f.Tag.Get("secret") != "" }
func (f field) hidden() bool { return f.Tag.Get("hidden") != "" }

// protects reports whether an empty value turns a protection off.
func (f field) protects() bool { return f.Tag.Get("protects") != "" }

func (f field) isPath() bool {
	key := f.Tag.Get("key")
	return key == "dir" || strings.HasSuffix(key, "_dir") || strings.HasSuffix(key, "_file")
}

// hasFlag excludes secrets, because other users can read a process's command line.
func (f field) hasFlag() bool { return !f.secret() && !isStructured(f.Type) }

func (f field) flag() string {
	return cmp.Or(f.Tag.Get("flag"), strings.NewReplacer(".", "-", "_", "-").Replace(f.key))
}

func (f field) env() string {
	return envPrefix + cmp.Or(f.Tag.Get("env"), strings.ToUpper(strings.ReplaceAll(f.flag(), "-", "_")))
}

var durationType = reflect.TypeFor[time.Duration]()

func isText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func isSection(t reflect.Type) bool { return t.Kind() == reflect.Struct && !isText(t) }

// isStructured reports whether values of t can only be written as YAML.
func isStructured(t reflect.Type) bool {
	return t.Kind() == reflect.Map || t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.String
}

// typeName names a setting's type in --help and the reference.
func typeName(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return typeName(t.Elem())
	case t == durationType || isText(t):
		return strings.ToLower(t.Name())
	case zero.CanInt() || zero.CanUint():
		return "int"
	case zero.CanFloat():
		return "float"
	case t.Kind() == reflect.Slice:
		return "list"
	}
	return t.Kind().String()
}
