package main

import (
	"context"
	"io"
	"net"
	"regexp"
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

// lastCall is a node that has one call carried out, and freezes before it answers. It tells when the answer is there.
func lastCall(t *testing.T, url string, done func()) (address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	server, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer func() { _ = server.Close() }()
		if caller, err := l.Accept(); err == nil {
			_, _ = io.Copy(server, caller)
			_ = caller.Close()
		}
	}()
	go func() {
		_, _ = server.Read(make([]byte, 1))
		done()
	}()
	return l.Addr().String()
}

func TestWhatAFrozenNodeHasDoneIsSeenTo(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	say := func(ctx context.Context, endpoints, line string) (string, int) {
		var said strings.Builder
		code := run(ctx, append(strings.Fields(line), "--endpoints", endpoints), nil, &said, &said)
		return said.String(), code
	}
	t.Run("an acquire that is interrupted leaves nothing", func(t *testing.T) {
		t.Parallel()
		ctx, interrupt := context.WithCancel(t.Context())
		say(ctx, lastCall(t, url, interrupt)+","+url, "acquire a --ttl 1h")
		if said, code := say(t.Context(), url, "acquire a"); code != 0 {
			t.Error(said)
		}
	})
	for _, command := range []string{"release", "revoke grant"} {
		t.Run(command+" has succeeded", func(t *testing.T) {
			t.Parallel()
			granted, _ := say(t.Context(), url, "acquire "+command[:3])
			grant := regexp.MustCompile(`grant=(\d+)`).FindStringSubmatch(granted)[1]
			if said, code := say(t.Context(), lastCall(t, url, func() {})+","+url, command+" "+grant); code != 0 {
				t.Error(said)
			}
			if said, code := say(t.Context(), url, command+" "+grant); code != exitFailed {
				t.Error("once more: ", said)
			}
		})
	}
}
