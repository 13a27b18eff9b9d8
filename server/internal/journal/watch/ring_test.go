package watch

import (
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// fill recursively sets every field of v to a distinct value.
func fill(v reflect.Value, next *uint64) {
	*next++
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), next)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 3, 3))
		for i := range 3 {
			fill(v.Index(i), next)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.String:
		v.SetString(strings.Repeat(string(rune('a'+*next%26)), int(*next%200)))
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(int64(*next << 40))
	case reflect.Uint32:
		v.SetUint(*next << 20)
	case reflect.Uint64:
		v.SetUint(*next << 50)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(*next % 256)
	default:
		panic("unsupported field type in Event: " + v.Type().String())
	}
}

// This test fails if a field is added to lockcmd.Event but not to the encoding.
func TestRingRoundTripsEveryEventField(t *testing.T) {
	var full lockcmd.Event
	fill(reflect.ValueOf(&full).Elem(), new(uint64))
	// Streams do not carry the fields for statistics and history.
	full.SessionMetadata, full.Metadata, full.Waited, full.Held, full.QueueLength, full.Blocking = "", "", 0, 0, 0, nil
	full.Before = nil
	events := []lockcmd.Event{{}, full}
	for i := range reflect.TypeFor[lockcmd.Event]().NumField() {
		var one, allButOne lockcmd.Event
		reflect.ValueOf(&one).Elem().Field(i).Set(reflect.ValueOf(full).Field(i))
		allButOne = full
		reflect.ValueOf(&allButOne).Elem().Field(i).SetZero()
		events = append(events, one, allButOne)
	}
	same := full
	same.Claims = same.Grant.Claims
	events = append(events, same)
	r := ring{maxEvents: 1 << 10, maxBytes: 1 << 20}
	for i := range events {
		r.add(appendItem(nil, &events[i], int64(i)*10, 3), 0, position{index: uint64(i), seq: 7})
	}
	for i, want := range events {
		item := r.item(uint64(i))
		if !reflect.DeepEqual(item.Event, want) {
			t.Errorf("stored %+v, read back %+v", want, item.Event)
		}
		if item.Time != int64(i)*10 || item.Incarnation.Epoch != 3 || item.pos != (position{index: uint64(i), seq: 7}) {
			t.Errorf("event %d: %+v", i, item)
		}
	}
}

func TestRingMemoryIsBounded(t *testing.T) {
	r := ring{maxEvents: 1000, maxBytes: 1 << 20}
	for i := range uint64(20_000) {
		for r.full() {
			r.evict()
		}
		e := lockcmd.Event{Request: i, Detail: strings.Repeat("x", int(i%2000))}
		if i%3000 == 0 {
			e.Detail = strings.Repeat("y", 2*chunkBytes)
		}
		r.add(appendItem(nil, &e, 1, 1), 0, position{index: i})
		for _, n := range []uint64{r.from, (r.from + r.to) / 2, r.to - 1} {
			if got := r.item(n).Event; got.Request != n || n == i && got.Detail != e.Detail {
				t.Fatalf("event %d: got request %d with %d bytes of detail", n, got.Request, len(got.Detail))
			}
		}
		if allocated := len(r.chunks) * chunkBytes; allocated > r.maxBytes+4*chunkBytes {
			t.Fatalf("%d chunks for %d bytes", len(r.chunks), r.bytes)
		}
	}
	r.clear(position{index: 20_000})
	if r.bytes != 0 || len(r.chunks) != 0 {
		t.Errorf("%d bytes in %d chunks remain after clear", r.bytes, len(r.chunks))
	}
}

// An event with many deep names matches the same topic many times, and can match thousands of topics.
func TestReferencesToEventsAreBounded(t *testing.T) {
	const maxBytes, depth = 64 << 10, 30
	f := newFeed(t, Config{MaxBytes: maxBytes})
	var names []string
	for _, root := range []string{"a/a", "a/b", "a/c"} {
		names = append(names, root+strings.Repeat("/x", depth))
	}
	f.prefix("a", "")
	f.events(grantedAt(names...))
	if got := len(f.prefixRefs); got != 1 {
		t.Errorf("one topic has %d references to one event", got)
	}
	for _, name := range names {
		for i := range depth {
			f.prefix(name[:len(name)-2*i], "")
		}
	}
	for range 1000 {
		f.events(grantedAt(names...))
	}
	if got, limit := len(f.prefixRefs), maxBytes/refBytes+1+len(names)*depth; got > limit {
		t.Errorf("got %d references, want at most %d", got, limit)
	}
}
