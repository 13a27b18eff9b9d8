package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	checked := 0
	for queue := []*cobra.Command{newRootCommand(&cmdutil.Env{})}; len(queue) > 0; queue = queue[1:] {
		queue = append(queue, queue[0].Commands()...)
		queue[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			checked++
			for text, want := range map[string]string{"30d": "720h0m0s", "1d12h": "36h0m0s", "0.5d": "12h0m0s", "1.5s": "1.5s", "0": "0s"} {
				if err := f.Value.Set(text); err != nil || f.Value.String() != want {
					t.Errorf("--%s %s: got %s, %v; want %s", f.Name, text, f.Value, err, want)
				}
			}
			for _, text := range []string{"", "30", "d", "999999d"} {
				if f.Value.Set(text) == nil {
					t.Errorf("--%s accepts %q", f.Name, text)
				}
			}
		})
	}
	if checked == 0 {
		t.Fatal("found no duration flags")
	}
}

// HF-13.1
func TestEveryIntegerFlagIsDecimal(t *testing.T) {
	checked := 0
	for queue := []*cobra.Command{newRootCommand(&cmdutil.Env{})}; len(queue) > 0; queue = queue[1:] {
		queue = append(queue, queue[0].Commands()...)
		queue[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !strings.Contains(f.Value.Type(), "int") {
				return
			}
			checked++
			if err := f.Value.Set("010"); err != nil || f.Value.String() != "10" || f.Value.Set("0x10") == nil {
				t.Errorf("--%s: got %s, %v; want 10 for 010, and an error for 0x10", f.Name, f.Value, err)
			}
		})
	}
	if checked == 0 {
		t.Fatal("found no integer flags")
	}
}

// HF-13.1
func TestPathsWithSlipsAreRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"server --bootstrap --dir", "dev --dir", "cluster recover --dir a --to", "backup restore a.hfb --dir", "backup list",
		"encryption keygen", "config check", "audit verify a --public-key", "policy check -f", "ls --auth-token-file",
	} {
		var out strings.Builder
		code := run(t.Context(), "", append(strings.Fields(line), t.TempDir()+"/a\r"), nil, &out, &out)
		if code != exit.Usage || !strings.Contains(out.String(), "carriage return") {
			t.Errorf("%s: exit code %d: %s", line, code, &out)
		}
	}
}

// HF-13.1
func TestEmptyFlagsThatRedirectACommandAreRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"freeze --all --reason x --namespace", "thaw --all --auth-token-file", "thaw --all --auth-token-command", "cluster recover --dir",
		"cluster recover --dir a --to", "backup restore a.hfb --dir a --cluster", "backup restore a.hfb --dir a --encryption-key",
	} {
		var out strings.Builder
		args := strings.Fields(line)
		want := args[len(args)-1] + ": is empty"
		code := run(t.Context(), "", append(args, "", "--endpoints=http://127.0.0.1:1"), nil, &out, &out)
		if code != exit.Usage || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got exit code %d and %q, want %q", line, code, &out, want)
		}
	}
}

// HF-13.1
func TestQuotedTokenInAFileIsRefused(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("\"hunter2\" \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	code := run(t.Context(), "", []string{"ls", "--auth-token-file", path, "--endpoints=http://127.0.0.1:1"}, nil, &out, &out)
	if code != exit.Usage || !strings.Contains(out.String(), "enclosed in quotes") || strings.Contains(out.String(), "hunter2") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
