package formats

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Script opens the files of a fixture, and lists what they contain.
type Script struct {
	Written time.Time `json:"written"`
	Steps   []Step    `json:"steps"`
}

// Step is one action of a Script. Exactly one of Start, Stop, Run and Call is set. In arguments,
// ${NODE} stands for the client URL of that node, ${NODE.tls} for that URL with HTTPS, ${NODE.peer} for its peer
// address, and ${NODE.elsewhere} for the same port at another loopback address.
type Step struct {
	Node  string   `json:"node,omitempty"`  // the node that the step concerns (default: n1)
	Start []string `json:"start,omitempty"` // arguments of `holdfast server`, without ports
	Stop  bool     `json:"stop,omitempty"`  // sends SIGTERM, and expects a clean exit
	Run   []string `json:"run,omitempty"`   // arguments of a CLI command that must succeed

	Call     string    `json:"call,omitempty"` // SERVICE/METHOD of the public API, which must be idempotent
	Request  any       `json:"request,omitempty"`
	Messages int       `json:"messages,omitempty"` // number of messages to read, if the method is a stream
	Token    string    `json:"token,omitempty"`    // file with the caller's token (default: admin.token)
	Expires  time.Time `json:"expires,omitzero"`   // from then on, the token must be refused as expired

	// Want is a subset of the JSON output: objects may have more keys, but arrays have the same length.
	Want any `json:"want,omitempty"`

	keep string // the fields of the output that Record stores in Want; see project
}

func (s Step) node() string { return cmp.Or(s.Node, "n1") }

func (s Step) String() string {
	switch {
	case s.Call != "":
		request, _ := json.Marshal(s.Request) // It was decoded from JSON.
		return fmt.Sprintf("%s %s", s.Call, request)
	case s.Run != nil:
		return "holdfast " + strings.Join(s.Run, " ")
	case s.Stop:
		return "stop " + s.node()
	}
	return "start " + s.node()
}

// Check runs the script of a fixture, which is a path without its extension. Unless the fixture is new,
// the binary must have the tag clockshift.Tag.
func Check(binary, fixture string) error {
	archive, err := os.ReadFile(fixture + ".tar.gz")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(fixture + ".json")
	if err != nil {
		return err
	}
	var script Script
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	if err := decoder.Decode(&script); err != nil {
		return err
	}
	if script.Written.IsZero() || !slices.ContainsFunc(script.Steps, func(s Step) bool { return s.Want != nil }) {
		return errors.New("the script has no date, or compares nothing")
	}
	return script.play(binary, archive, func(s *Step, got any) error { return compare("output", got, s.Want) })
}

// play runs the steps on a copy of the archive, and passes the output of each to accept.
func (s Script) play(binary string, archive []byte, accept func(s *Step, got any) error) error {
	w, err := newWorkspace(binary)
	if err != nil {
		return err
	}
	defer w.close()
	if err := errors.Join(unpack(archive, w.dir), w.setClock(s.Written.Add(time.Minute))); err != nil {
		return err
	}
	for i := range s.Steps {
		step := &s.Steps[i]
		if err := w.play(*step, func(got any) error { return accept(step, got) }); err != nil {
			return fmt.Errorf("step %d, %v: %w%s", i+1, step, err, w.logs())
		}
	}
	return nil
}

func (w *workspace) play(s Step, accept func(got any) error) error {
	switch {
	case s.Start != nil:
		return w.start(s.node(), s.Start)
	case s.Stop:
		return w.stop(s.node(), syscall.SIGTERM)
	case s.Run != nil:
		got, err := w.run(s.node(), s.Run)
		if err != nil {
			return err
		}
		return accept(got)
	}
	// A node that is ready may still be replaying its history, or waiting for another cluster.
	return w.eventually(s.node(), func() error {
		got, err := w.call(s)
		if err == nil {
			return accept(got)
		}
		if !s.Expires.IsZero() && time.Now().Add(w.clockOffset).After(s.Expires) && strings.Contains(err.Error(), "expired") {
			return nil
		}
		return err
	})
}

// compare returns the first place at which got lacks something that want has.
func compare(path string, got, want any) error {
	switch want := want.(type) {
	case nil:
		return nil
	case map[string]any:
		if object, ok := got.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(want)) {
				if key == "duration" && want["startTime"] != nil && want["endTime"] == nil {
					continue // An open interval of the history keeps growing.
				}
				if err := compare(path+"."+key, object[key], want[key]); err != nil {
					return err
				}
			}
			return nil
		}
	case []any:
		if array, ok := got.([]any); ok && len(array) == len(want) {
			for i := range want {
				if err := compare(fmt.Sprintf("%s[%d]", path, i), array[i], want[i]); err != nil {
					return err
				}
			}
			return nil
		}
	default:
		if got == want {
			return nil
		}
	}
	return fmt.Errorf("%s is %v, want %v", path, got, want)
}

func decode(text []byte) (value any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return nil, fmt.Errorf("decode %q: %w", text, err)
	}
	return value, nil
}
