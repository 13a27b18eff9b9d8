package tablefuzz

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// describe formats a value without its zero and unexported fields.
func describe(value any) string { return describeValue(reflect.ValueOf(value)) }

func describeValue(v reflect.Value) string {
	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return describeValue(v.Elem())
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !value.IsZero() && (value.Kind() != reflect.Slice || value.Len() > 0) {
				parts = append(parts, field.Name+":"+describeValue(value))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, describeValue(v.Index(i)))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprint(v)
}

func (w *world) logBatch(b lockcmd.Batch) {
	if w.transcript == nil {
		return
	}
	w.logf("  entry %d at %d ms", b.Index, b.Stamp)
	for _, c := range b.Commands {
		w.logf("    %s %s", c.Kind(), describe(c))
	}
}

func (w *world) logEffects(effects *lockcmd.Effects) {
	if w.transcript == nil {
		return
	}
	for _, r := range effects.Results {
		w.logf("      result %s", describe(r))
	}
	for _, e := range effects.Events {
		w.logf("      event %s", describe(e))
	}
}
