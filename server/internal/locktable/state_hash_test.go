package locktable_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// derivedFields lists the fields that are rebuilt on restore. All other fields must be encoded.
var derivedFields = map[string][]string{
	"Globals": {},
	"Session": {
		"NS", "Owners", "Dedup", "MinDedupID", "maxDedupID", "WaitsByID",
		"Waits", "Grants", "Timer", "QueuedAcquires", "EndItem", "Tenant", "PoolIndex", "HoldingLinks",
	},
	"DedupEntry":     {"Grant", "links"},
	"Grant":          {"Holds", "refs", "Links", "ownerLinks"},
	"GrantExtras":    {"PendingConvert", "timers", "HoldsByName"},
	"Request":        {"NS", "Owner", "Grant", "Entries", "Order", "Label", "SessionLinks", "timer", "childLinks", "BlockedIn", "unreviewed"},
	"Tombstone":      {"NS", "Timer"},
	"Nonce":          {},
	"DeadlockReport": {},
	"BacklogItem":    {"Session", "Request", "Tombstone"},
}

// HF-10.5: changing any replicated field changes the record, and therefore the hash.
func TestHashCoversEveryField(t *testing.T) {
	for _, e := range []state.Entity{
		&state.Globals{}, &state.Session{}, &state.DedupEntry{Session: &state.Session{}, Details: &state.DedupDetails{Cause: &lockcmd.Cause{}}},
		&state.Grant{ID: 100, Owner: &state.Owner{Session: &state.Session{}}, GrantExtras: &state.GrantExtras{OperatorDeadline: state.OperatorDeadline{Notice: &lockcmd.ReleaseNotice{}}}},
		&state.Request{Session: &state.Session{}, Cause: &lockcmd.Cause{}, Inherited: state.OperatorDeadline{Notice: &lockcmd.ReleaseNotice{}}},
		&state.Tombstone{}, &state.Nonce{}, &state.DeadlockReport{}, &state.BacklogItem{}, &state.StoredPolicy{}, &state.StoredToken{}, &state.FrozenPrefix{},
		&state.StoredPlacement{}, &state.StoredDirectoryRecord{},
	} {
		v := reflect.ValueOf(e).Elem()
		name := v.Type().Name()
		skip := map[string]bool{}
		for _, field := range derivedFields[name] {
			skip[field] = true
		}
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if field.Name == "EntityHeader" || skip[field.Name] {
				continue
			}
			t.Run(name+"."+field.Name, func(t *testing.T) {
				for _, leaf := range leaves(t, writable(v.Field(i)), field.Name) {
					if strings.HasSuffix(leaf.path, "Declaration.Claims[0].Numbered") || strings.HasSuffix(leaf.path, "Declaration.Claims[0].Slots") {
						continue // never set (HF-27.10)
					}
					before := e.Encode(nil)
					leaf.change()
					if bytes.Equal(before, e.Encode(nil)) {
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
		table := locktable.New()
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
		case *state.Session: // encoded as its ID
			return []leaf{{path, func() { p.ID++ }}}
		case *state.Owner:
			return []leaf{{path + ".session", func() { p.Session.ID++ }}, {path + ".key", func() { p.Key += "x" }}}
		case *lockcmd.ReleaseNotice, *state.DedupDetails, *lockcmd.Cause:
			return leaves(t, v.Elem(), path)
		case *lockcmd.Declaration:
			v.Set(reflect.ValueOf(&lockcmd.Declaration{}))
			return leaves(t, v.Elem(), path)
		case *state.GrantExtras:
			var all []leaf
			for i := range v.Elem().NumField() {
				if name := v.Elem().Type().Field(i).Name; !slices.Contains(derivedFields["GrantExtras"], name) {
					all = append(all, leaves(t, writable(v.Elem().Field(i)), path+"."+name)...)
				}
			}
			return all
		}
	}
	t.Fatalf("%s has unsupported kind %s: add a case to leaves or list it in derivedFields", path, v.Kind())
	return nil
}
