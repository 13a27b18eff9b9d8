package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance"
	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/transcript"
)

// maxLogLines limits the log of a failed transcript, unless -v is given.
const maxLogLines = 60

// transcriptRun is one invocation of the transcripts command.
type transcriptRun struct {
	verbose                              bool
	passed, failed, unsupported, skipped int
}

func runTranscripts(args []string) (ok bool, err error) {
	var o options
	var run transcriptRun
	f := flag.NewFlagSet("transcripts", flag.ExitOnError)
	o.addDriverFlags(f)
	f.StringVar(&o.only, "only", "", "select only transcripts whose ID (area/name) matches `regexp`")
	f.StringVar(&o.dir, "transcripts", "", "load transcripts from `directory` instead of using the built-in ones")
	f.BoolVar(&run.verbose, "v", false, "print the messages and results of every transcript")
	if err := f.Parse(args); err != nil {
		return false, err
	}
	if f.NArg() > 0 {
		return false, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	selected, err := o.transcripts()
	if err != nil {
		return false, err
	}
	drivers, err := o.drivers()
	if err != nil {
		return false, err
	}
	start := time.Now()
	for _, sdk := range slices.Sorted(maps.Keys(drivers)) {
		if err := run.withSDK(sdk, drivers[sdk], selected); err != nil {
			return false, fmt.Errorf("driver %s: %w", sdk, err)
		}
	}
	// tools/project/mutants parses the start of this line.
	fmt.Printf("%d passed, %d failed, %d unsupported by a flavor, %d for other languages, in %.0f s\n",
		run.passed, run.failed, run.unsupported, run.skipped, time.Since(start).Seconds())
	return run.failed == 0, nil
}

func (o *options) transcripts() ([]*scenario.Case, error) {
	dir := conformance.Transcripts()
	if o.dir != "" {
		dir = os.DirFS(o.dir)
	}
	all, err := scenario.Load(dir)
	if err != nil {
		return nil, err
	}
	only, err := regexp.Compile(o.only)
	if err != nil {
		return nil, err
	}
	selected := slices.DeleteFunc(all, func(t *scenario.Case) bool { return !only.MatchString(t.ID()) })
	if len(selected) == 0 {
		return nil, errors.New("no transcripts match --only")
	}
	return selected, nil
}

// withSDK runs the transcripts with every flavor of an SDK. At least one flavor must support each.
func (r *transcriptRun) withSDK(sdk string, argv []string, selected []*scenario.Case) error {
	d, err := driver.StartScripted(sdk, argv)
	if err != nil {
		return err
	}
	defer func() { d.Kill() }()
	info, err := transcript.Hello(d)
	if err != nil {
		return err
	}
	for _, t := range selected {
		flavors := slices.DeleteFunc(slices.Clone(info.GetFlavors()), func(f string) bool { return t.Flavor != "" && f != t.Flavor })
		if len(flavors) == 0 || slices.ContainsFunc(t.Extra, func(x string) bool { return !slices.Contains(info.GetFeatures(), x) }) {
			r.skipped++
			continue
		}
		unsupported := 0
		for _, flavor := range flavors {
			if d.Exited() { // an earlier transcript has failed
				restarted, err := driver.StartScripted(sdk, argv)
				if err != nil {
					return err
				}
				d = restarted
			}
			log, err := transcript.Run(d, t, flavor)
			if errors.Is(err, transcript.ErrUnsupported) {
				unsupported++
				if unsupported < len(flavors) {
					r.unsupported++
					continue
				}
			}
			r.record(t.ID()+" with "+sdk+"/"+flavor, log, err)
		}
	}
	return nil
}

func (r *transcriptRun) record(name string, log []string, err error) {
	if !r.verbose && len(log) > maxLogLines {
		log = append([]string{"(-v shows the earlier lines)"}, log[len(log)-maxLogLines:]...)
	}
	if err != nil {
		r.failed++
		fmt.Fprintf(os.Stderr, "FAIL %s\n%s\n%v\n\n", name, strings.Join(log, "\n"), err)
		return
	}
	r.passed++
	if r.verbose {
		fmt.Fprintf(os.Stderr, "PASS %s\n%s\n\n", name, strings.Join(log, "\n"))
	}
}
