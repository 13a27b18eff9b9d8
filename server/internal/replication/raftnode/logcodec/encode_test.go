package logcodec

import (
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-32.1: hints are harmless before their semantics version, but do not excuse another field that is too new.
func TestEncodeDropsHintsThatTheVersionLacks(t *testing.T) {
	hints := lockcmd.Hints{Cached: true, Provisional: true}
	plain := []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}
	numbered := []lockcmd.Claim{{Name: "a", Mode: lockcmd.IX, Permits: 2, Take: 1, Numbered: true}}
	for _, c := range []struct {
		version       uint32
		command, want lockcmd.Command
	}{
		{lockcmd.Version5, &lockcmd.Acquire{Claims: plain, Hints: hints}, &lockcmd.Acquire{Claims: plain, Hints: hints}},
		{lockcmd.Version4, &lockcmd.Acquire{Claims: numbered, Hints: hints}, &lockcmd.Acquire{Claims: numbered}},
		{lockcmd.Version4, &lockcmd.Convert{Grant: 1, Provisional: true}, &lockcmd.Convert{Grant: 1}},
		{lockcmd.Version3, &lockcmd.Acquire{Claims: numbered, Hints: hints}, &lockcmd.SetSemantics{}},
	} {
		frame, err := Encode(Entry{Version: c.version, Commands: []lockcmd.Command{c.command}})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Decode(frame); err != nil || !reflect.DeepEqual(got.Commands[0], c.want) {
			t.Errorf("version %d: got %+v, %v; want %+v", c.version, got.Commands, err, c.want)
		}
		if c.command.MinVersion() != lockcmd.Version5 {
			t.Errorf("Encode has removed the hints from its argument, %+v", c.command)
		}
	}
}
