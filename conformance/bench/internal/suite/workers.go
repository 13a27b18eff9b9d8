package suite

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// workerCommands start the workers that tools/make/bench.mk builds. The Go worker is this program.
var workerCommands = map[string][]string{
	"Go":         {os.Args[0], "-worker"},
	"Python":     {"sdk-python/.venv/bin/python", "-B", "conformance/bench/workers/python/worker.py"},
	"Java":       {"java", "-cp", "conformance/bench/workers/java/target/classes:conformance/bench/workers/java/target/lib/*", "dev.holdfast.bench.Worker"},
	"TypeScript": {"node", "conformance/bench/workers/ts/build/worker.js"},
}

// workerProcess speaks the protocol of ../../workers/README.md.
type workerProcess struct {
	catalog.Interface
	process *proc.Process
}

// reply is a worker's measurement.
type reply struct {
	steps        int
	elapsed, cpu time.Duration
}

func (s *Suite) startWorker(i catalog.Interface, endpoints []string, env ...string) (workerProcess, error) {
	command := workerCommands[i.Language()]
	p, err := proc.Start(proc.Command{Name: i.Name, Path: command[0], Pipes: true, LogFile: filepath.Join(s.Dir, i.Name+".log"),
		Args: slices.Concat(command[1:], []string{i.Flavor(), strings.Join(endpoints, ",")}),
		Env:  append(env, "PYTHONPATH="+CacheDir+"/python")})
	return workerProcess{i, p}, err
}

func (w workerProcess) call(ctx context.Context, operation string, size int, window time.Duration, name string) (r reply, _ error) {
	ctx, cancel := context.WithTimeout(ctx, window+stepTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, w.process.Kill)
	defer stop()
	fmt.Fprintln(w.process.Stdin, operation, size, window.Milliseconds(), name)
	if _, err := fmt.Fscanln(w.process.Stdout, &r.steps, &r.elapsed, &r.cpu); err != nil {
		w.process.Stop(time.Second)
		return r, fmt.Errorf("no reply to %s %d: %w: %s", operation, size, err, w.process.ExitSummary())
	}
	return r, nil
}

func killWorkers(workers []workerProcess) {
	for _, w := range workers {
		w.process.Kill()
	}
}

// uniqueName returns a lock name that no earlier load has used.
func (s *Suite) uniqueName() string {
	s.loads++
	return fmt.Sprint(system.Prefix, "load-", s.loads)
}
