package locktable

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"unsafe"
)

// derived names, for each kind of entity, the fields that can be rebuilt and are in no encoding.
// Every other field must be in the encoding, and so in the state hash and in snapshots.
var derived = map[string][]string{
	"globals":     {},
	"session":     {"space", "owners", "kept", "lowest", "waiting", "waits", "grants", "timer", "acquiring", "item"},
	"answer":      {"grant", "links"},
	"grant":       {"holds", "refs", "links"},
	"grantTerms":  {"convert", "timers"},
	"request":     {"space", "owner", "grant", "places", "order", "label", "mine", "timer"},
	"tombstone":   {"space", "timer"},
	"nonce":       {},
	"report":      {},
	"backlogItem": {"s", "r", "h"},
}

// HF-10.5: a change of any field of the state changes the state hash.
func TestHashCoversEveryField(t *testing.T) {
	for _, e := range []entity{
		&globals{}, &session{}, &answer{session: &session{}, more: &answerDetails{}},
		&grant{id: 100, owner: &owner{session: &session{}}, grantTerms: &grantTerms{}}, &request{session: &session{}},
		&tombstone{}, &nonce{}, &report{}, &backlogItem{},
	} {
		v := reflect.ValueOf(e).Elem()
		name := v.Type().Name()
		left := map[string]bool{}
		for _, field := range derived[name] {
			left[field] = true
		}
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Name == "entityNode" || left[field.Name] {
				continue
			}
			t.Run(name+"."+field.Name, func(t *testing.T) {
				for _, leaf := range leaves(t, writable(v.Field(i)), field.Name) {
					before := e.encode(nil)
					leaf.change()
					if bytes.Equal(before, e.encode(nil)) {
						t.Errorf("a change of %s is in no encoding", leaf.path)
					}
				}
			})
		}
	}
}

// HF-10.5: the claims of a grant, which are its holds, are in the state hash.
func TestHashCoversClaims(t *testing.T) {
	hash := func(claims ...Claim) uint64 {
		table := New()
		table.Apply(Batch{Index: 1, Version: 1, Commands: []Command{
			&OpenSession{Namespace: DefaultNamespace, TTL: 60_000},
			&Acquire{Caller: Caller{Session: 1}, Claims: claims},
		}})
		return table.Hash()
	}
	seen := map[uint64]int{}
	for i, claims := range [][]Claim{
		{{"a/b", S}}, {{"a/b", X}}, {{"a/c", S}}, {{"a/b", S}, {"a", S}}, {{"a/b", S}, {"a", IS}}, {{"a/b", S}, {"a", IX}},
	} {
		if other, same := seen[hash(claims...)]; same {
			t.Errorf("claims %d and %d have the same hash", other, i)
		}
		seen[hash(claims...)] = i
	}
}

// writable opens a field that is not exported.
func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

type leaf struct {
	path   string
	change func()
}

// leaves gives every plain value within a field, with a way to change it.
func leaves(t *testing.T, v reflect.Value, path string) []leaf {
	t.Helper()
	switch v.Kind() {
	case reflect.Bool:
		return []leaf{{path, func() { v.SetBool(!v.Bool()) }}}
	case reflect.String:
		return []leaf{{path, func() { v.SetString(v.String() + "x") }}}
	case reflect.Int, reflect.Int32, reflect.Int64:
		return []leaf{{path, func() { v.SetInt(v.Int() + 1) }}}
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return []leaf{{path, func() { v.SetUint(v.Uint() + 1) }}}
	case reflect.Struct:
		var all []leaf
		for i := range v.NumField() {
			all = append(all, leaves(t, writable(v.Field(i)), path+"."+v.Type().Field(i).Name)...)
		}
		return all
	case reflect.Array:
		var all []leaf
		for i := range v.Len() {
			all = append(all, leaves(t, v.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
		return all
	case reflect.Slice:
		grow := leaf{path, func() { v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem()))) }}
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		return append(leaves(t, v.Index(0), path+"[0]"), grow)
	case reflect.Pointer:
		switch p := v.Interface().(type) {
		case *session: // encoded by its id
			return []leaf{{path, func() { p.id++ }}}
		case *owner:
			return []leaf{{path + ".session", func() { p.session.id++ }}, {path + ".key", func() { p.key += "x" }}}
		case *answerDetails:
			return leaves(t, v.Elem(), path)
		case *grantTerms:
			var all []leaf
			for i := range v.Elem().NumField() {
				if name := v.Elem().Type().Field(i).Name; !slices.Contains(derived["grantTerms"], name) {
					all = append(all, leaves(t, writable(v.Elem().Field(i)), path+"."+name)...)
				}
			}
			return all
		}
	}
	t.Fatalf("%s is a %s: say how it is encoded", path, v.Kind())
	return nil
}
