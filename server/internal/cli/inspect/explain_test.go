package inspect

import (
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// HF-9.2: each blocker appears once, below the owner that it blocks.
func TestExplanationIsATree(t *testing.T) {
	table, commands := locktable.New(), []lockcmd.Command{&lockcmd.OpenSession{Namespace: "default", TTL: 1000}}
	for _, step := range [][2]string{{"export", "b"}, {"batch", "a"}, {"batch", "b"}, {"first", "a"}, {"second", "a"}} {
		commands = append(commands, &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: 1}, Owner: step[0], WaitLimit: 1000, Claims: []lockcmd.Claim{{Name: step[1], Mode: lockcmd.X}},
		})
	}
	table.Apply(lockcmd.Batch{Index: 1, Commands: commands})
	e := view.ExplainLock(table, "default", "a", 64)
	res := &holdfastv1.ExplainWaitResponse{Waiting: true, Waiter: protoconv.Waiter(&e.Waiter, 0)}
	for i := range e.Steps {
		res.Steps = append(res.Steps, protoconv.WaitStep(&e.Steps[i], 0))
	}
	const want = `s1:second has waited 0s for a X, position 2
  a (X): held by s1:batch, grant 2, for 0s
    b (X): held by s1:export, grant 1, for 0s
  a (X): s1:first is ahead in the queue, for 0s

Root cause: s1:export has held b X for 0s
If it is stuck, stop its process or revoke the grant. To see who would be next:
  holdfast revoke grant 1-1 --dry-run
`
	var out strings.Builder
	if err := printExplanation(&cmdutil.Env{Stdout: &out}, res); err != nil || out.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &out, want)
	}
}

// HF-15.8: cleared fields must not be printed as if they were zero.
func TestRedactedBlockersArePrinted(t *testing.T) {
	var out strings.Builder
	env := &cmdutil.Env{Stdout: &out}
	const mode = holdfastv1.Mode_MODE_EXCLUSIVE
	step := &holdfastv1.WaitStep{Distance: 1, Blocker: &holdfastv1.Blocker{Name: redact.Name, Mode: mode}}
	if err := printExplanation(env, &holdfastv1.ExplainWaitResponse{Waiting: true, Steps: []*holdfastv1.WaitStep{step}}); err != nil {
		t.Fatal(err)
	}
	got := out.String() + output.Cycle(&holdfastv1.Cycle{Steps: []*holdfastv1.CycleStep{{Name: redact.Name, Mode: mode}}})
	for _, want := range []string{"  $redacted (X): a lock that you may not read\n", "another owner waits for $redacted (X)"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
