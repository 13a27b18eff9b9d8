package tablefuzz

import (
	"reflect"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// lowered returns a struct of numeric limits in which each nonzero value replaces the field at its position.
// The values from 8 stand for the powers of two from 16.
func lowered[T any](limits T, v values) T {
	fields := reflect.ValueOf(&limits).Elem()
	for i := range fields.NumField() {
		limit := v.at(i)
		if limit >= 8 {
			limit = 1 << (limit - 4)
		}
		if field := fields.Field(i); limit != 0 {
			field.Set(reflect.ValueOf(limit).Convert(field.Type()))
		}
	}
	return limits
}

// loweredTuning is lowered, with the amounts scaled so that a few commands fit into them.
func loweredTuning(v values) lockcmd.Tuning {
	tuning := lowered(lockcmd.DefaultTuning, v)
	if tuning.Steps != lockcmd.DefaultTuning.Steps {
		tuning.Steps *= 30
	}
	if tuning.QueueSize != lockcmd.DefaultTuning.QueueSize {
		tuning.QueueSize *= 6
	}
	return tuning
}

// setLimit sets the nth unsigned field of a message. A 64-bit field counts bytes, so its value is scaled.
func setLimit(m protoreflect.Message, n, value int) {
	var limits []protoreflect.FieldDescriptor
	for fields, i := m.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if kind := fields.Get(i).Kind(); kind == protoreflect.Uint32Kind || kind == protoreflect.Uint64Kind {
			limits = append(limits, fields.Get(i))
		}
	}
	if field := pick(n, limits...); field.Kind() == protoreflect.Uint32Kind {
		m.Set(field, protoreflect.ValueOfUint32(uint32(value)))
	} else {
		m.Set(field, protoreflect.ValueOfUint64(uint64(value)<<10))
	}
}

// directoryTokens returns successive exports of the API tokens of another cluster.
var directoryTokens = sync.OnceValue(func() (exports [][]byte) {
	table, first, second := locktable.New(), strings.Repeat("0", 16), strings.Repeat("f", 16)
	for i, c := range []lockcmd.Command{
		&lockcmd.CreateToken{ID: first, Name: "alice", Hash: [32]byte{1}, CreatedAt: 1, ExpiresAt: 1 << 40},
		&lockcmd.CreateToken{ID: second, Name: "carol", Hash: [32]byte{2}, CreatedAt: 1, ExpiresAt: 1000},
		&lockcmd.RevokeToken{ID: first},
	} {
		table.Apply(lockcmd.Batch{Index: uint64(i + 1), Commands: []lockcmd.Command{c}})
		exports = append(exports, table.ExportTokens())
	}
	return exports
})
