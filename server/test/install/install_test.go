package install

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	repository = "github.com/holdfast-dev/holdfast"
	root       = "../../.."
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// codeBlock returns the first code block in a language from a document.
func codeBlock(t *testing.T, document, language string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, document))
	check(t, err)
	found := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatalf("%s has no %s block", document, language)
	}
	return string(found[1])
}

// shell runs a script in dir, and fails the test unless its output contains want.
func shell(t *testing.T, dir, script, want string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(output), want) {
		if strings.Contains(script, "@latest") {
			t.Log("if a module does not compile because it uses something new in proto or sdk-go, run `make pin-modules` and commit the result")
		}
		t.Fatalf("%s\nerror %v, want %q in:\n%s", script, err, want, output)
	}
	return strings.TrimSpace(string(output))
}

// publish makes Git read the public repository from a clone of HEAD, and returns the directory of installed programs.
func publish(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("CLONE", filepath.Join(dir, "holdfast.git"))
	shell(t, root, `git init -q --bare -b main "$CLONE" && git push -q "$CLONE" HEAD:refs/heads/main`, "")
	pins, err := filepath.Abs(filepath.Join(root, "sdk-python/requirements-dev.txt"))
	check(t, err)
	for name, value := range map[string]string{
		"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "url.file://" + os.Getenv("CLONE") + ".insteadOf", "GIT_CONFIG_VALUE_0": "https://" + repository,
		"GOPRIVATE": repository, "GOWORK": "off", "GOBIN": dir,
		// The clone must not enter the user's module cache, which supplies the other modules instead.
		"GOMODCACHE": filepath.Join(dir, "modules"), "GOFLAGS": os.Getenv("GOFLAGS") + " -modcacherw",
		"GOPROXY":        shell(t, root, `echo "file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"`, ""),
		"PIP_CONSTRAINT": pins, "npm_config_audit": "false", "npm_config_prefer_offline": "true",
	} {
		t.Setenv(name, value)
	}
	return dir
}

// startServer returns the URL of a development node.
func startServer(t *testing.T, program string) string {
	t.Helper()
	cmd := exec.Command(program, "dev", "--temporary", "--client-port", "0", "--until-stdin-ends", "-o", "json")
	stdin, err := cmd.StdinPipe()
	check(t, err)
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		check(t, stdin.Close())
		check(t, cmd.Wait())
	})
	var started struct{ Nodes []struct{ ClientURL string } }
	check(t, json.NewDecoder(stdout).Decode(&started))
	return started.Nodes[0].ClientURL
}

func TestInstallFromGit(t *testing.T) {
	bin := publish(t)
	shell(t, bin, codeBlock(t, "docs/guides/installing.md", "sh"), "")
	url := startServer(t, filepath.Join(bin, "holdfast"))
	t.Setenv("HOLDFAST_ENDPOINTS", url)

	t.Run("server", func(t *testing.T) {
		shell(t, bin, "./holdfast lock job -- echo locked", "locked")
		shell(t, bin, "./holdfast version", shell(t, os.Getenv("CLONE"), "git rev-parse --short=12 HEAD", ""))
		const printBanner = `mkfifo in; ./holdfast dev --temporary --client-port 0 --until-stdin-ends < in | sed /Ctrl-C/q 3> in`
		shell(t, bin, printBanner, "This build has no web console")
		resp, err := http.Get(url + "/ui/")
		check(t, err)
		defer resp.Body.Close()
		if page, _ := io.ReadAll(resp.Body); !strings.Contains(string(page), "has no console") {
			t.Errorf("the console's page is %q", page)
		}
	})

	for _, module := range []string{"sdk-go", "sdk-go/gocronlock", "sdk-go/k8slock"} {
		t.Run(module, func(t *testing.T) {
			dir := t.TempDir()
			check(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", filepath.Base(module)))))
			// The flags are those with which the adapters' own tests have filled the build cache.
			run := `go run '-gcflags=k8s.io/...=-N -l -dwarf=false' .`
			shell(t, dir, "go mod init example.com/app\n"+codeBlock(t, module+"/README.md", "sh")+run, "held with token")
		})
	}

	for _, sdk := range []struct{ name, language, file, setup, run string }{
		{"sdk-ts", "js", "main.mjs", "echo {} > package.json", "node main.mjs"},
		{"sdk-python", "python", "main.py", "python3 -m venv .venv; . .venv/bin/activate", "python main.py"},
	} {
		t.Run(sdk.name, func(t *testing.T) {
			dir, readme := t.TempDir(), sdk.name+"/README.md"
			example := strings.ReplaceAll(codeBlock(t, readme, sdk.language), "http://127.0.0.1:7480", url)
			check(t, os.WriteFile(filepath.Join(dir, sdk.file), []byte(example), 0o600))
			// npm would download an archive from GitHub instead of running Git.
			install := strings.ReplaceAll(codeBlock(t, readme, "sh"), "https://"+repository+".git", "file://"+os.Getenv("CLONE"))
			shell(t, dir, sdk.setup+"\n"+install+sdk.run, "held with token")
		})
	}
}
