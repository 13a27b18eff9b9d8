package journal

import (
	"errors"
	"slices"
	"testing"
)

// tracedConsumer appends its name to calls.
type tracedConsumer struct {
	name    string
	calls   *[]string
	syncErr error
}

func (c tracedConsumer) record()                  { *c.calls = append(*c.calls, c.name) }
func (c tracedConsumer) Applied(*Entry)           { c.record() }
func (c tracedConsumer) Configured(Configuration) { c.record() }
func (c tracedConsumer) Restored(Snapshot)        { c.record() }

func (c tracedConsumer) Sync() error {
	c.record()
	return c.syncErr
}

func TestConsumersAreCalledInOrder(t *testing.T) {
	var calls []string
	full := errors.New("disk full")
	list := Consumers{tracedConsumer{"a", &calls, full}, tracedConsumer{"b", &calls, nil}}
	list.Applied(&Entry{})
	list.Configured(Configuration{})
	list.Restored(Snapshot{})
	if err := list.Sync(); !errors.Is(err, full) {
		t.Errorf("Sync() = %v, want %v", err, full)
	}
	if want := slices.Repeat([]string{"a", "b"}, 4); !slices.Equal(calls, want) {
		t.Errorf("calls = %v, want %v", calls, want)
	}
}
