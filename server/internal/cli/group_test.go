package cli

import (
	"context"
	"encoding/json"
	"os/exec"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
)

// HF-11.42. The members are those of the SDK, so that the command cannot drift from its layout.
func TestGroupShowsOwners(t *testing.T) {
	t.Parallel()
	url := startGroupNode(t)
	expect := func(args string, wantCode int, pattern string) string {
		t.Helper()
		var out string
		var code int
		if !(poll.Poller{Interval: 50 * time.Millisecond, Timeout: testTimeout}).Wait(func() bool {
			out, code = runAt(t, url, args)
			return code == wantCode && regexp.MustCompile("(?m)"+pattern).MatchString(out)
		}) {
			t.Fatalf("%s: got exit code %d and %q, want %d and %s", args, code, out, wantCode, pattern)
		}
		return out
	}
	expect("group jobs", exit.OK, `^group jobs has no members in namespace default$`)
	expect("group jobs -o json", exit.OK, `"members":\[\],"standingBy":0,"partitions":\[\]`)
	expect("group jobs//x", exit.Usage, `^error: `)

	joinGroup(t, url, "ann", 12)
	expect("group jobs", exit.OK, `^jobs: 12 of 12 partitions owned, 1 member$`)
	joinGroup(t, url, "bob", 12)
	expect("group jobs", exit.OK, `^s\d+ +6 +ann\ns\d+ +6 +bob\n(?s:.*)^9 +\d+ .* s\d+ (ann|bob)\n10 `)

	var got struct {
		Members []struct {
			Member     string
			Partitions []int
		}
		Partitions []struct{ Member, Ref string }
	}
	if err := json.Unmarshal([]byte(expect("group jobs -o json", exit.OK, `^\{`)), &got); err != nil || len(got.Partitions) != 12 {
		t.Fatalf("got %+v and %v, want 12 partitions", got, err)
	}
	for _, m := range got.Members {
		for number, p := range got.Partitions {
			if slices.Contains(m.Partitions, number) != (p.Member == m.Member) {
				t.Errorf("%s has %v, but the owner of %d is %s", m.Member, m.Partitions, number, p.Member)
			}
		}
	}

	expect("resize jobs/members 20", exit.Failed, `belongs to the partition group jobs`)
	expect("freeze jobs/parts/3 --reason repair", exit.OK, ``)
	expect("revoke grant "+got.Partitions[3].Ref, exit.OK, ``)
	expect("group jobs", exit.OK, `^jobs: 11 of 12 partitions owned(?s:.*)^3 +- +- +\(frozen\)$`)
}

func startGroupNode(t *testing.T) (url string) {
	binary, err := exec.LookPath("holdfast")
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := devcluster.New(devcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(devcluster.Group{cluster}.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := cluster.Start(ctx); err != nil {
		t.Fatal(err)
	}
	return cluster.Nodes[0].ClientURL
}

// joinGroup runs a member of the group jobs until the test ends.
func joinGroup(t *testing.T, url, member string, partitions int) {
	client, err := holdfast.New(holdfast.Endpoints(url))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		idle := func(context.Context, int, *holdfast.Handle) error { return nil }
		if err := client.Group("jobs", partitions, holdfast.WithMember(member)).Run(t.Context(), idle); t.Context().Err() == nil {
			t.Errorf("%s left the group: %v", member, err)
		}
	})
	t.Cleanup(func() {
		running.Wait()
		if err := client.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
}
