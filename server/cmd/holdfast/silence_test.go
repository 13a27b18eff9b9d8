package main

import (
	"net"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// A frozen node takes connections and says nothing. Named first, it had all the time of each command, and no other was asked.
func TestCommandsGetPastAFrozenNode(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = frozen.Close() })
	endpoints := frozen.Addr().String() + "," + holdfasttest.Start(t).URL()
	say := func(t *testing.T, line string) string {
		var said strings.Builder
		run(t.Context(), append(strings.Fields(line), "--endpoints", endpoints), nil, &said, &said)
		return said.String()
	}
	t.Run("calls that may be repeated", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "acquire a --wait 30s"); !strings.Contains(said, "granted a") {
			t.Error(said)
		}
	})
	t.Run("calls that may not", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "cluster transfer"); !strings.Contains(said, "there is no other voter") {
			t.Error(said)
		}
	})
	t.Run("watches", func(t *testing.T) {
		t.Parallel()
		if said := say(t, "watch --cursor nonsense"); !strings.Contains(said, "cursor") {
			t.Error(said)
		}
	})
}
