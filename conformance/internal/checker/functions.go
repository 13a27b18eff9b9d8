package checker

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Function is one call of the function of a Work command.
type Function struct {
	Member    string // the client that runs it
	Name      string // of the group or election
	Partition int64
	Token     int64
	// StartMS and StopMS are Unix times, which the function reads itself. The order in which the reports
	// of two drivers arrive proves nothing. StopMS is 0 while the function runs.
	StartMS, StopMS int64
}

func (f Function) String() string {
	return fmt.Sprintf("%s (token %d, from %d to %d)", f.Member, f.Token, f.StartMS, f.StopMS)
}

// Functions records the functions of groups and elections, and checks that those of one partition
// exclude each other (HF-11.42, HF-11.45). The zero value is ready to use, and safe for concurrent use.
type Functions struct {
	mu         sync.Mutex
	all        []Function
	sealedMS   int64 // if not 0, later functions are not checked
	violations []string
}

// Record adds a started or stopped row of a member's Work command.
func (fs *Functions) Record(member, name string, row *pb.Row) {
	number := func(cell string) int64 {
		n, _ := strconv.ParseInt(row.GetCells()[cell], 10, 64) // an omitted cell is 0
		return n
	}
	f := Function{Member: member, Name: name, Partition: number("partition"), Token: number("token"), StartMS: number("time_ms")}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	running := slices.IndexFunc(fs.all, func(o Function) bool { return o.Member == member && o.Token == f.Token && o.StopMS == 0 })
	switch what, complete := row.GetCells()["what"], f.Token != 0 && f.StartMS != 0; {
	case complete && what == "started":
		fs.all = append(fs.all, f)
	case complete && what == "stopped" && running >= 0:
		fs.all[running].StopMS = f.StartMS
	default:
		fs.violations = append(fs.violations, fmt.Sprintf("%s sent the unexpected row %v", member, row.GetCells()))
	}
}

// Killed stops the functions of a member whose process was dead at the given time.
func (fs *Functions) Killed(member string, at time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for i, f := range fs.all {
		if f.Member == member && f.StopMS == 0 {
			fs.all[i].StopMS = at.UnixMilli()
		}
	}
}

// Seal exempts the functions that start after the given time from Violations.
func (fs *Functions) Seal(at time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.sealedMS = at.UnixMilli()
}

// All returns the functions so far, in the order in which their starts were recorded.
func (fs *Functions) All() []Function {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return slices.Clone(fs.all)
}

// Violations describes each function whose token is not above that of its predecessors, or that started
// before a predecessor stopped. A predecessor in another member may overlap it if mayOverrun says so.
func (fs *Functions) Violations(mayOverrun func(Function) bool) []string {
	fs.mu.Lock()
	all, sealedMS, violations := slices.Clone(fs.all), fs.sealedMS, slices.Clone(fs.violations)
	fs.mu.Unlock()
	slices.SortFunc(all, func(a, b Function) int {
		return cmp.Or(cmp.Compare(a.StartMS, b.StartMS), cmp.Compare(a.Token, b.Token))
	})
	for i, next := range all {
		if sealedMS != 0 && next.StartMS > sealedMS {
			break
		}
		for _, f := range all[:i] {
			switch {
			case f.Name != next.Name || f.Partition != next.Partition:
			case next.Token <= f.Token:
				violations = append(violations, fmt.Sprintf("%s, partition %d: the token of %s is not above that of %s", f.Name, f.Partition, next, f))
			case (f.StopMS == 0 || f.StopMS > next.StartMS) && (f.Member == next.Member || !mayOverrun(f)):
				violations = append(violations, fmt.Sprintf("%s, partition %d: %s started before %s had stopped", f.Name, f.Partition, next, f))
			}
		}
	}
	return violations
}
