package cli

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// The holder has no SDK, so its grant stays cached for as long as the commands take.
func TestCachedGrantIsMarked(t *testing.T) {
	t.Parallel()
	url := startGroupNode(t)
	expect := func(args, pattern string) {
		t.Helper()
		if out, code := runAt(t, url, args); code != exit.OK || !regexp.MustCompile("(?m)"+pattern).MatchString(out) {
			t.Errorf("%s: got exit code %d and %q, want %s", args, code, out, pattern)
		}
	}
	opened, err := holdfastv1connect.NewSessionServiceClient(rpcclient.New(http.DefaultClient, url)).OpenSession(t.Context(),
		&v1.OpenSessionRequest{Ttl: durationpb.New(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	locks, session := holdfastv1connect.NewLockServiceClient(rpcclient.New(http.DefaultClient, url)), opened.GetSessionId()
	granted, err := locks.Acquire(t.Context(), &v1.AcquireRequest{SessionId: session, RequestId: 1, Name: "account", Cached: true})
	if err != nil {
		t.Fatal(err)
	}
	expect("get account", `^s\d+ +X \(cached\) `)
	expect("get account/7", `^  account \(X\): held by .*\(cached\)`)
	expect("ls", `^account +X \(cached\) +1 `)
	expect("history account", ` cached +account.* still held `)
	expect("stats", `^account +\S+ +holding \(cached\) `)

	if _, err := locks.Release(t.Context(), &v1.ReleaseRequest{SessionId: session, RequestId: 2, GrantId: granted.GetGrant().GetId()}); err != nil {
		t.Fatal(err)
	}
	expect("history account", ` cached +account.* released `)
	expect("stats", `^Holds: +0 ended\nCached: +1 ended, not counted as holds$`)
}

// HF-32.5, HF-32.15.
func TestTryGetsALockThatIsOnlyCached(t *testing.T) {
	t.Parallel()
	url := startGroupNode(t)
	client, err := holdfast.New(holdfast.Endpoints(url))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close(context.Background(), holdfast.ReleaseLocks())
	for name, args := range map[string]string{"a": "acquire a", "b": "lock b --wait 0 -- true"} {
		h, err := client.Lock(name, holdfast.WithCached()).Acquire(t.Context())
		if err == nil {
			err = h.Release(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		// `holdfast lock` needs a process of its own, because it reaps all children.
		try := func() ([]byte, error) {
			return exec.CommandContext(t.Context(), "holdfast", append([]string{"--endpoints", url}, strings.Fields(args)...)...).CombinedOutput()
		}
		out, err := try()
		// A busy machine can keep the SDK from answering the recall in time.
		for deadline := time.Now().Add(testTimeout); strings.Contains(string(out), "cached") && time.Now().Before(deadline); {
			out, err = try()
		}
		if err != nil {
			t.Errorf("%s: got %v and %q, want the lock", args, err, out)
		}
	}
}

// HF-32.18: the first command meets the mark and clears it, and the others meet a grant that was marked.
func TestReferenceToACachedGrantIsRefused(t *testing.T) {
	t.Parallel()
	url := startGroupNode(t)
	opened, err := holdfastv1connect.NewSessionServiceClient(rpcclient.New(http.DefaultClient, url)).OpenSession(t.Context(),
		&v1.OpenSessionRequest{Ttl: durationpb.New(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	locks, session := holdfastv1connect.NewLockServiceClient(rpcclient.New(http.DefaultClient, url)), opened.GetSessionId()
	granted, err := locks.Acquire(t.Context(), &v1.AcquireRequest{SessionId: session, RequestId: 1, Name: "account", Cached: true})
	if err != nil {
		t.Fatal(err)
	}
	grant := granted.GetGrant().GetId()
	for _, format := range []string{"release %s", "renew %s", "lock --under %s -- true", "release %s"} {
		args := append([]string{"--endpoints", url}, strings.Fields(fmt.Sprintf(format, fmt.Sprintf("%d-%d", grant, session)))...)
		cmd := exec.CommandContext(t.Context(), "holdfast", args...) // `holdfast lock` reaps all children
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != exit.Usage || !regexp.MustCompile(`earlier use.*\nhint: `).Match(out) {
			t.Errorf("%v: got exit code %d and %q, want %d with the cause and a hint", args, code, out, exit.Usage)
		}
	}
	if _, err := locks.Release(t.Context(), &v1.ReleaseRequest{SessionId: session, RequestId: 2, GrantId: grant}); err != nil {
		t.Errorf("the holder's release: got %v, want success", err)
	}
}
