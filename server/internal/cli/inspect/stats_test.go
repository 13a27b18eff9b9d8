package inspect

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/creack/pty"
	"google.golang.org/protobuf/types/known/timestamppb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// HF-19.4.
func TestStatsMarksInexactFigures(t *testing.T) {
	for accuracy, want := range map[holdfastv1.StatsAccuracy]string{
		holdfastv1.StatsAccuracy_STATS_ACCURACY_EXACT:       " 0 acquired",
		holdfastv1.StatsAccuracy_STATS_ACCURACY_LOWER_BOUND: " >=0 acquired",
		holdfastv1.StatsAccuracy_STATS_ACCURACY_UNTRACKED:   " ? acquired",
	} {
		total := &holdfastv1.LockStats{Activity: &holdfastv1.LockActivity{Accuracy: accuracy}}
		if got := formatStats(&holdfastv1.GetStatsResponse{Total: total}); !strings.Contains(got, want) {
			t.Errorf("%s: the report lacks %q:\n%s", accuracy, want, got)
		}
	}
}

// HF-19.4.
func TestStatsNamesArrivalAsTheCause(t *testing.T) {
	total := &holdfastv1.LockStats{Activity: &holdfastv1.LockActivity{Accuracy: holdfastv1.StatsAccuracy_STATS_ACCURACY_LOWER_BOUND}}
	got := formatStats(&holdfastv1.GetStatsResponse{Total: total, ArrivalTime: timestamppb.Now()})
	if !strings.Contains(got, "came to this cluster") || strings.Contains(got, "Too many names") {
		t.Errorf("got:\n%s", got)
	}
}

func TestTopFitsTheTerminal(t *testing.T) {
	screen, tty, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: 80}); err != nil {
		t.Fatal(err)
	}
	holders := slices.Repeat([]*holdfastv1.HolderStats{{Name: "a", Metadata: "\x1b]0;title\a"}}, 10)
	locks := slices.Repeat([]*holdfastv1.LockStats{{Name: "a"}}, 10)
	go func() {
		defer tty.Close()
		resp := &holdfastv1.GetStatsResponse{WorstBlockers: holders, LongestHolders: holders, MostContended: locks, Children: locks}
		if err := printFrame(&cmdutil.Env{Stdout: output.NewErrWriter(tty)}, resp); err != nil {
			t.Error(err)
		}
	}()
	out, _ := io.ReadAll(screen) // a closed terminal reports EIO
	frame := string(out)
	if !strings.HasPrefix(frame, "\x1b[H") || strings.Count(frame, "\n") >= 24 || !strings.Contains(frame, "Longest holders") {
		t.Errorf("the frame does not redraw all lists within 24 rows: %q", frame)
	}
	if strings.Contains(frame, "\x1b]") {
		t.Errorf("metadata reached the terminal unescaped: %q", frame)
	}
}
