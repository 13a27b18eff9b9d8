package testbinary

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// nextRelease lists edits to package locktable that add a semantics version and a replicated field, as a
// release would. Once that version is active, snapshots and state hashes differ from this build's.
var nextRelease = []struct{ file, after, insert string }{
	{"lockcmd/version.go", fmt.Sprint("const MaxSemanticsVersion = Version", lockcmd.MaxSemanticsVersion), " + 1"},
	{"internal/encoding/extension.go", "\n\tFirstUnknownTag", " = ExtNext + 1\nExtNext ExtensionTag = iota"},
	{"internal/state/encode.go", "e.Extension(encoding.ExtMemoryFull, g.MemoryFull)", "\ne.Extension(encoding.ExtNext, g.Version == lockcmd.MaxSemanticsVersion)"},
	{"internal/state/decode.go", "g.MemoryFull = d.Extension(encoding.ExtMemoryFull)", "\nd.Extension(encoding.ExtNext)"},
}

// BuildNextRelease compiles the server with the edits in nextRelease.
func BuildNextRelease(output string) error {
	locktable, err := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", "github.com/holdfast-dev/holdfast/server/internal/locktable").Output()
	if err != nil {
		return fmt.Errorf("find package locktable: %w", err)
	}
	dir, err := os.MkdirTemp("", "holdfast-next")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	replace := map[string]string{}
	for _, edit := range nextRelease {
		path := filepath.Join(strings.TrimSpace(string(locktable)), edit.file)
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if n := strings.Count(string(source), edit.after); n != 1 {
			return fmt.Errorf("%s contains %q %d times, want once", edit.file, edit.after, n)
		}
		replace[path] = filepath.Join(dir, filepath.Base(edit.file))
		if err := os.WriteFile(replace[path], []byte(strings.Replace(string(source), edit.after, edit.after+edit.insert, 1)), 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	overlayFile := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlayFile, overlay, 0o600); err != nil {
		return err
	}
	return build(output, "-overlay", overlayFile, "-ldflags=-w -X main.version=next")
}
