package formats

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Record writes a set of fixtures with the given binary to dir, which must not exist.
func Record(binary, dir string) (err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return fmt.Errorf("a set of fixtures is written only once: %w", err)
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	for _, f := range fixtures {
		if err := record(binary, filepath.Join(dir, f.name), f.write); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

// record lets write create the files. It then fills in the script with what the same binary finds in them.
func record(binary, fixture string, write func(*writer) []Step) error {
	space, err := newWorkspace(binary)
	if err != nil {
		return err
	}
	defer space.close()
	w := &writer{space: space}
	script := Script{Steps: write(w)}
	script.Written = time.Now().UTC()
	if w.err != nil {
		return fmt.Errorf("%w%s", w.err, space.logs())
	}
	archive, err := pack(space.dir)
	if err != nil {
		return err
	}
	err = script.play(binary, archive, func(s *Step, got any) error {
		if s.keep == "" {
			return compare("output", got, s.Want)
		}
		want := project(got, strings.Fields(s.keep))
		if want == nil {
			return fmt.Errorf("%v has none of the fields %s", got, s.keep)
		}
		s.Want = want
		return nil
	})
	if err != nil {
		return err
	}
	var lines []string // one step per line
	for _, s := range script.Steps {
		line, err := json.Marshal(s)
		if err != nil {
			return err
		}
		lines = append(lines, string(line))
	}
	text := fmt.Sprintf("{\"written\": %q, \"steps\": [\n%s\n]}\n", script.Written.Format(time.RFC3339), strings.Join(lines, ",\n"))
	if err := errors.Join(os.WriteFile(fixture+".json", []byte(text), 0o644), os.WriteFile(fixture+".tar.gz", archive, 0o644)); err != nil {
		return err
	}
	return Check(binary, fixture)
}

// volatile lists the fields that depend on when or where the files are opened.
var volatile = []string{"age", "expiresIn", "waitLeft", "minHoldLeft", "sessionExpiresIn", "sessionMs", "stamp", "cluster", "cursor", "endpoints", "location"}

// project returns the given fields of an object, or of each object in an array, without the volatile
// ones inside them. "*" selects all fields. It returns nil if a field is missing.
func project(value any, fields []string) any {
	switch value := value.(type) {
	case []any:
		out := make([]any, len(value))
		for i := range value {
			out[i] = project(value[i], fields)
			if out[i] == nil && fields[0] != "*" {
				return nil
			}
		}
		return out
	case map[string]any:
		out := map[string]any{}
		for key := range value {
			if slices.Contains(fields, key) || fields[0] == "*" && !slices.Contains(volatile, key) {
				out[key] = project(value[key], []string{"*"})
			}
		}
		if fields[0] != "*" && len(out) < len(fields) {
			return nil
		}
		return out
	}
	return value
}

// writer drives the binary that writes a fixture. After the first error, its methods do nothing.
type writer struct {
	space *workspace
	err   error
}

type object = map[string]any

func (w *writer) do(s Step) (out any) {
	if w.err != nil {
		return nil
	}
	w.err = w.space.play(s, func(got any) error {
		out = got
		return compare("output", got, s.Want)
	})
	if w.err != nil {
		w.err = fmt.Errorf("%v: %w", s, w.err)
	}
	return out
}

func (w *writer) run(command string) any { return w.do(run(command, "")) }

func (w *writer) call(method string, request object) any { return w.do(call(method, request, "")) }

func (w *writer) stop(node string, signal syscall.Signal) {
	if w.err == nil {
		w.err = w.space.stop(node, signal)
	}
}

func (w *writer) writeFile(name, content string) {
	if w.err == nil {
		w.err = os.WriteFile(filepath.Join(w.space.dir, name), []byte(content), 0o600)
	}
}

func (w *writer) remove(name string) {
	if w.err == nil {
		w.err = os.RemoveAll(filepath.Join(w.space.dir, name))
	}
}

// field returns the value at a path of object keys and array indexes.
func (w *writer) field(value any, path ...any) string {
	for _, step := range path {
		index, isIndex := step.(int)
		if array, ok := value.([]any); ok && isIndex && index < len(array) {
			value = array[index]
			continue
		}
		fields, _ := value.(object)
		value = fields[fmt.Sprint(step)]
	}
	if value == nil && w.err == nil {
		w.err = fmt.Errorf("the output has no field %v", path)
	}
	return fmt.Sprint(value)
}

func start(node, args string) Step { return Step{Node: node, Start: strings.Fields(args)} }

func run(command, keep string) Step { return Step{Run: strings.Fields(command), keep: keep} }

func call(method string, request object, keep string) Step {
	s := Step{Call: method, keep: keep}
	if request != nil {
		s.Request = request
	}
	return s
}

func (s Step) on(node string) Step {
	s.Node = node
	return s
}

func (s Step) wanting(want object) Step {
	s.Want = want
	return s
}
