package locktable_test

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// layoutSubjects returns an empty entity of each record kind, and an empty command of each kind that has a digest.
func layoutSubjects() []any {
	return []any{
		&state.Globals{}, &state.Session{}, &state.DedupEntry{Session: &state.Session{}}, &state.Grant{Owner: &state.Owner{Session: &state.Session{}}, GrantExtras: &state.GrantExtras{}},
		&state.Request{Session: &state.Session{}}, &state.Tombstone{}, &state.Nonce{}, &state.BacklogItem{}, &state.DeadlockReport{}, &state.StoredPolicy{}, &state.StoredToken{},
		&state.FrozenPrefix{}, &state.StoredPlacement{}, &state.StoredDirectoryRecord{},
		&lockcmd.OpenSession{}, &lockcmd.Acquire{}, &lockcmd.Release{}, &lockcmd.Convert{}, &lockcmd.Renew{},
	}
}

// HF-10.7: a snapshot cannot show that two fields have changed places if their values happen to be equal. This
// test sets the fields of each record and digest one after another, in the order of the golden file, and
// compares the encoding after each. A new extension only appends a line.
func TestGoldenLayout(t *testing.T) {
	paths := []string{
		"testdata/layout.golden", "testdata/layout_v2.golden", "testdata/layout_v3.golden", "testdata/layout_v4.golden", "testdata/layout_v5.golden",
	}
	var listed []string
	fileOf, got := map[string]string{}, map[string]string{}
	for _, path := range paths {
		for line := range strings.Lines(readGolden(t, path)) {
			field := strings.Fields(line)[0]
			listed, fileOf[field] = append(listed, field), path
		}
	}
	kinds := map[encoding.RecordKind]bool{}
	for _, subject := range layoutSubjects() {
		v := reflect.ValueOf(subject).Elem()
		setters := map[string]func(reflect.Value, int){}
		fields := collectSetters(v.Type(), v.Type().Name(), func(v reflect.Value) reflect.Value { return v }, setters)
		for i, field := range fields { // exporting a name does not change the golden files
			if at := slices.IndexFunc(listed, func(name string) bool { return strings.EqualFold(name, field) }); at >= 0 {
				fields[i], setters[listed[at]] = listed[at], setters[field]
			}
		}
		known := slices.DeleteFunc(slices.Clone(listed), func(field string) bool { return setters[field] == nil })
		added := slices.DeleteFunc(fields, func(field string) bool { return slices.Contains(known, field) })
		for i, field := range slices.Concat(known, added) {
			setters[field](v, i+1)
			var e encoding.Encoder
			if record, ok := subject.(state.Entity); ok {
				e.Encoder = record.Encode(nil)
				kinds[encoding.RecordKind(e.Encoder[0])] = true
			} else {
				e.DigestInput(subject.(lockcmd.Command))
			}
			got[cmp.Or(fileOf[field], paths[len(paths)-1])] += fmt.Sprintf("%s %08x\n", field, uint32(xxhash.Sum64(e.Encoder)))
		}
	}
	for kind := encoding.RecordGlobals; kind < encoding.FirstUnknownRecord; kind++ {
		if !kinds[kind] {
			t.Errorf("layoutSubjects has no record of kind %d", kind)
		}
	}
	for _, path := range paths {
		compareGolden(t, path, got[path])
	}
}

// referenceFields are the fields by which a record refers to another entity.
var referenceFields = map[string][]string{"Session": {"ID"}, "Owner": {"Session", "Key"}}

// collectSetters adds a function for each scalar within a type, which sets it to a value that depends on n. It
// returns their paths. locate finds the value of that type within the subject, and allocates it if necessary.
func collectSetters(
	typ reflect.Type, path string, locate func(reflect.Value) reflect.Value, setters map[string]func(reflect.Value, int),
) (paths []string) {
	descend := func(typ reflect.Type, path string, step func(reflect.Value) reflect.Value) {
		paths = append(paths, collectSetters(typ, path, func(v reflect.Value) reflect.Value { return step(locate(v)) }, setters)...)
	}
	switch typ.Kind() {
	case reflect.Struct:
		only := referenceFields[typ.Name()]
		isReference := only != nil && strings.Contains(path, ".")
		for field := range typ.Fields() {
			isDerived := field.Name == "EntityHeader" || slices.Contains(derivedFields[typ.Name()], field.Name)
			if !isDerived && (!isReference || slices.Contains(only, field.Name)) {
				descend(field.Type, path+"."+field.Name, func(v reflect.Value) reflect.Value { return writable(v.FieldByIndex(field.Index)) })
			}
		}
	case reflect.Pointer:
		descend(typ.Elem(), path, func(v reflect.Value) reflect.Value {
			if v.IsNil() {
				v.Set(reflect.New(typ.Elem()))
			}
			return v.Elem()
		})
	case reflect.Slice:
		descend(typ.Elem(), path, func(v reflect.Value) reflect.Value {
			if v.Len() == 0 {
				v.Set(reflect.MakeSlice(typ, 1, 1))
			}
			return v.Index(0)
		})
	case reflect.Array:
		for i := range min(typ.Len(), 4) {
			descend(typ.Elem(), fmt.Sprintf("%s[%d]", path, i), func(v reflect.Value) reflect.Value { return v.Index(i) })
		}
	default:
		setters[path] = func(subject reflect.Value, n int) {
			switch v := locate(subject); v.Kind() {
			case reflect.Bool:
				v.SetBool(true)
			case reflect.String:
				v.SetString(strconv.Itoa(n))
			default:
				v.Set(reflect.ValueOf(n).Convert(typ))
			}
		}
		paths = append(paths, path)
	}
	return paths
}
