package locktable

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"unsafe"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// derivedFields lists the fields that are rebuilt on restore. All other fields must be encoded.
var derivedFields = map[string][]string{
	"globals": {},
	"session": {
		"ns", "owners", "dedup", "minDedupID", "maxDedupID", "waitsByID",
		"waits", "grants", "timer", "queuedAcquires", "endItem", "tenant", "poolIndex", "holdingLinks",
	},
	"dedupEntry":     {"grant", "links"},
	"grant":          {"holds", "refs", "links", "ownerLinks"},
	"grantExtras":    {"pendingConvert", "timers", "holdsByName"},
	"request":        {"ns", "owner", "grant", "entries", "order", "label", "sessionLinks", "timer", "childLinks", "blockedIn", "unreviewed"},
	"tombstone":      {"ns", "timer"},
	"nonce":          {},
	"deadlockReport": {},
	"backlogItem":    {"session", "request", "tombstone"},
}

// HF-10.5: changing any replicated field changes the record, and therefore the hash.
func TestHashCoversEveryField(t *testing.T) {
	for _, e := range []entity{
		&globals{}, &session{}, &dedupEntry{session: &session{}, details: &dedupDetails{cause: &lockcmd.Cause{}}},
		&grant{id: 100, owner: &owner{session: &session{}}, grantExtras: &grantExtras{operatorDeadline: operatorDeadline{notice: &lockcmd.ReleaseNotice{}}}},
		&request{session: &session{}, cause: &lockcmd.Cause{}, inherited: operatorDeadline{notice: &lockcmd.ReleaseNotice{}}},
		&tombstone{}, &nonce{}, &deadlockReport{}, &backlogItem{}, &storedPolicy{}, &storedToken{}, &frozenPrefix{},
		&storedPlacement{}, &storedDirectoryRecord{},
	} {
		v := reflect.ValueOf(e).Elem()
		name := v.Type().Name()
		skip := map[string]bool{}
		for _, field := range derivedFields[name] {
			skip[field] = true
		}
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Name == "entityHeader" || skip[field.Name] {
				continue
			}
			t.Run(name+"."+field.Name, func(t *testing.T) {
				for _, leaf := range leaves(t, writable(v.Field(i)), field.Name) {
					before := e.encode(nil)
					leaf.change()
					if bytes.Equal(before, e.encode(nil)) {
						t.Errorf("changing %s does not change the encoding", leaf.path)
					}
				}
			})
		}
	}
}

// HF-10.5: a grant's claims are stored in its holds, which TestHashCoversEveryField does not reach.
func TestHashCoversClaims(t *testing.T) {
	hash := func(claims ...lockcmd.Claim) uint64 {
		table := New()
		table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
			&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000},
			&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: claims},
		}})
		return table.Hash()
	}
	seen := map[uint64]int{}
	for i, claims := range [][]lockcmd.Claim{
		{{Name: "a/b", Mode: lockcmd.S}}, {{Name: "a/b", Mode: lockcmd.X}}, {{Name: "a/c", Mode: lockcmd.S}},
		{{Name: "a/b", Mode: lockcmd.S}, {Name: "a", Mode: lockcmd.S}},
		{{Name: "a/b", Mode: lockcmd.S}, {Name: "a", Mode: lockcmd.IS}},
		{{Name: "a/b", Mode: lockcmd.S}, {Name: "a", Mode: lockcmd.IX}},
	} {
		if other, same := seen[hash(claims...)]; same {
			t.Errorf("claims %d and %d have the same hash", other, i)
		}
		seen[hash(claims...)] = i
	}
}

// writable makes an unexported field settable.
func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

type leaf struct {
	path   string
	change func()
}

// leaves returns a mutation for every scalar within v.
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
		case *session: // encoded as its ID
			return []leaf{{path, func() { p.id++ }}}
		case *owner:
			return []leaf{{path + ".session", func() { p.session.id++ }}, {path + ".key", func() { p.key += "x" }}}
		case *lockcmd.ReleaseNotice, *dedupDetails, *lockcmd.Cause:
			return leaves(t, v.Elem(), path)
		case *lockcmd.Declaration:
			v.Set(reflect.ValueOf(&lockcmd.Declaration{}))
			return leaves(t, v.Elem(), path)
		case *grantExtras:
			var all []leaf
			for i := range v.Elem().NumField() {
				if name := v.Elem().Type().Field(i).Name; !slices.Contains(derivedFields["grantExtras"], name) {
					all = append(all, leaves(t, writable(v.Elem().Field(i)), path+"."+name)...)
				}
			}
			return all
		}
	}
	t.Fatalf("%s has unsupported kind %s: add a case to leaves or list it in derivedFields", path, v.Kind())
	return nil
}
