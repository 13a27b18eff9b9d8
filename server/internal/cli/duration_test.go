package cli

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	checked := 0
	for queue := []*cobra.Command{newRootCommand(&cmdutil.Env{})}; len(queue) > 0; queue = queue[1:] {
		queue = append(queue, queue[0].Commands()...)
		queue[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			checked++
			for text, want := range map[string]string{"30d": "720h0m0s", "1d12h": "36h0m0s", "0.5d": "12h0m0s", "1.5s": "1.5s", "0": "0s"} {
				if err := f.Value.Set(text); err != nil || f.Value.String() != want {
					t.Errorf("--%s %s: got %s, %v; want %s", f.Name, text, f.Value, err, want)
				}
			}
			for _, text := range []string{"", "30", "d", "999999d"} {
				if f.Value.Set(text) == nil {
					t.Errorf("--%s accepts %q", f.Name, text)
				}
			}
		})
	}
	if checked == 0 {
		t.Fatal("found no duration flags")
	}
}
