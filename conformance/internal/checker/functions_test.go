package checker

import (
	"strings"
	"testing"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func TestFunctionsDetectOverlapsAndStaleTokens(t *testing.T) {
	const lostToken = 9
	for name, test := range map[string]struct {
		rows []string // member, what, partition, token and time
		want string
	}{
		"handover, reported out of order": {rows: []string{"A started 0 1 10", "B started 0 2 20", "A stopped 0 1 20"}},
		"different partitions":            {rows: []string{"A started 0 2 10", "B started 1 1 20"}},
		"lost lock":                       {rows: []string{"A started 0 9 10", "B started 0 10 20"}},
		"killed member":                   {rows: []string{"K started 0 1 10", "B started 0 2 60"}},
		"after the seal":                  {rows: []string{"A started 0 1 10", "B started 0 2 101"}},

		"late stop":             {[]string{"A started 0 1 10", "A stopped 0 1 21", "B started 0 2 20"}, "had stopped"},
		"no stop":               {[]string{"A started 0 1 10", "B started 0 2 20"}, "had stopped"},
		"before the kill":       {[]string{"K started 0 1 10", "B started 0 2 40"}, "had stopped"},
		"twice in one member":   {[]string{"A started 0 9 10", "A started 0 10 20"}, "had stopped"},
		"lower token":           {[]string{"A started 0 9 10", "B started 0 8 20"}, "is not above"},
		"second run of a grant": {[]string{"A started 0 1 10", "A stopped 0 1 11", "A started 0 1 12"}, "is not above"},
		"stop without start":    {[]string{"A stopped 0 1 10"}, "unexpected row"},
		"no time":               {[]string{"A started 0 1 0"}, "unexpected row"},
	} {
		t.Run(name, func(t *testing.T) {
			var fs Functions
			for _, text := range test.rows {
				f := strings.Fields(text)
				fs.Record(f[0], "jobs", &pb.Row{Cells: map[string]string{"what": f[1], "partition": f[2], "token": f[3], "time_ms": f[4]}})
			}
			fs.Killed("K", time.UnixMilli(50))
			fs.Seal(time.UnixMilli(100))
			got := strings.Join(fs.Violations(func(f Function) bool { return f.Token == lostToken }), "\n")
			if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
				t.Errorf("violations = %q, want %q", got, test.want)
			}
		})
	}
}
