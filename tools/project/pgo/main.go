// Command pgo converts between CPU profiles and the text file from which releases are optimized. The compiler
// needs only the weights of call edges, and as text these can be reviewed and compared.
//
//	pgo extract PROFILE... > edges.txt
//	pgo profile edges.txt > default.pgo
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/google/pprof/profile"
)

// minSamples omits the edges that are mostly noise.
const minSamples = 3

// edge is a call site. offset is its line, counted from the start of the caller.
type edge struct {
	caller, callee string
	offset         int64
}

func main() {
	log.SetFlags(0)
	var err error
	switch args := os.Args[1:]; {
	case len(args) > 1 && args[0] == "extract":
		err = extract(os.Stdout, args[1:])
	case len(args) == 2 && args[0] == "profile":
		err = writeProfile(os.Stdout, args[1])
	default:
		err = errors.New("usage: pgo extract PROFILE... | pgo profile EDGES")
	}
	if err != nil {
		log.Fatal(err)
	}
}

// extract writes one line per edge: caller, offset, callee and samples, separated by tabs. Like the compiler,
// it counts only the innermost call of each sample.
func extract(w io.Writer, files []string) error {
	samples := map[edge]int64{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		p, err := profile.ParseData(data)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		for _, sample := range p.Sample {
			var frames []profile.Line
			for _, location := range sample.Location[:min(2, len(sample.Location))] {
				frames = append(frames, location.Line...)
			}
			for i := 1; i < len(frames); i++ {
				caller := frames[i].Function
				samples[edge{caller.Name, frames[i-1].Function.Name, frames[i].Line - caller.StartLine}] += sample.Value[0]
			}
		}
	}
	maps.DeleteFunc(samples, func(_ edge, n int64) bool { return n < minSamples })
	for _, e := range slices.SortedFunc(maps.Keys(samples), func(a, b edge) int {
		return cmp.Or(cmp.Compare(a.caller, b.caller), cmp.Compare(a.offset, b.offset), cmp.Compare(a.callee, b.callee))
	}) {
		if _, err := fmt.Fprintf(w, "%s\t%d\t%s\t%d\n", e.caller, e.offset, e.callee, samples[e]); err != nil {
			return err
		}
	}
	return nil
}

// writeProfile is the inverse of extract.
func writeProfile(w io.Writer, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	p := &profile.Profile{SampleType: []*profile.ValueType{{Type: "samples", Unit: "count"}}}
	locate := func(name string, offset int64) *profile.Location {
		id := uint64(len(p.Location) + 1)
		function := &profile.Function{ID: id, Name: name, StartLine: 1}
		location := &profile.Location{ID: id, Line: []profile.Line{{Function: function, Line: 1 + offset}}}
		p.Function, p.Location = append(p.Function, function), append(p.Location, location)
		return location
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.TrimSpace(line), "\t")
		if len(fields) != 4 {
			return fmt.Errorf("%s: %q does not have four fields", file, line)
		}
		offset, offsetErr := strconv.ParseInt(fields[1], 10, 64)
		samples, samplesErr := strconv.ParseInt(fields[3], 10, 64)
		if err := errors.Join(offsetErr, samplesErr); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		p.Sample = append(p.Sample, &profile.Sample{Value: []int64{samples},
			Location: []*profile.Location{locate(fields[2], 0), locate(fields[0], offset)}})
	}
	return p.Write(w)
}
