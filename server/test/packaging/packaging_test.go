package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func read(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestVersionsAgree(t *testing.T) {
	_, rest, _ := strings.Cut(read(t, "tools/make/deploy/release.mk"), "RELEASE_VERSION := ")
	version, _, _ := strings.Cut(rest, "\n")
	for name, pattern := range map[string]string{
		"sdk-python/pyproject.toml":            `version = "VERSION"`,
		"sdk-python/src/holdfast/__init__.py":  `__version__ = "VERSION"`,
		"sdk-ts/package.json":                  `"version": "VERSION"`,
		"sdk-java/pom.xml":                     "\n  <version>VERSION</version>",
		"sdk-java/holdfast-bom/pom.xml":        "\n  <version>VERSION</version>",
		"server/deploy/container/Dockerfile":   "=VERSION\n",
		"server/deploy/operator/Dockerfile":    "=VERSION\n",
		"server/deploy/operator/operator.yaml": "image: holdfast-operator:VERSION\n",
		"server/deploy/compose/compose.yaml":   "holdfast:VERSION}",
		"docs/guides/installing.md":            "holdfast_VERSION_linux",
	} {
		if want := strings.Replace(pattern, "VERSION", version, 1); !strings.Contains(read(t, name), want) {
			t.Errorf("%s does not contain %q", name, want)
		}
	}
}

func TestReleaseRefusesOlderGo(t *testing.T) {
	// This go command reports the version that GOTOOLCHAIN selects.
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte("#!/bin/sh\necho $GOTOOLCHAIN\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	runMake := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "make", append([]string{"-C", "../../..", "RELEASE_GO=go1.27.5"}, args...)...)
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "GOTOOLCHAIN=local"}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	const refusal = "a release requires go1.27.5"
	for version, accepted := range map[string]bool{"go1.27.4": false, "go1.27.5": true, "go1.27.100": true, "go1.28.0": false, "go1.27rc1": false} {
		if out, err := runMake("release-go", "GOTOOLCHAIN="+version); (err == nil) != accepted || strings.Contains(out, refusal) == accepted {
			t.Errorf("%s: got %v, want it accepted: %t\n%s", version, err, accepted, out)
		}
	}
	if out, err := runMake("release-go"); err != nil {
		t.Errorf("the pinned toolchain was not selected: %v\n%s", err, out)
	}
	for target, checked := range map[string]bool{"release": true, "image-context": true, "run": false} {
		if out, err := runMake("--dry-run", target); err != nil || strings.Contains(out, refusal) != checked {
			t.Errorf("make %s: got %v, want it to check the toolchain: %t\n%s", target, err, checked, out)
		}
	}
}

func TestExampleConfigurationIsValid(t *testing.T) {
	shipped := read(t, "server/deploy/packages/holdfast.yaml")
	for name, text := range map[string]string{
		"single node": shipped + "bootstrap: true\n",
		"cluster":     regexp.MustCompile(`(?m)^#(\w)`).ReplaceAllString(shipped, "$1"),
	} {
		path := filepath.Join(t.TempDir(), "holdfast.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		flags := new(cobra.Command).Flags()
		config.AddFlags(flags)
		if err := flags.Set("config", path); err != nil {
			t.Fatal(err)
		}
		settings, err := config.Load(flags, func(string) string { return "" })
		if err == nil {
			_, err = serve.NewConfig(settings)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
