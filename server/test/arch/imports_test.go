package arch

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	serverDir  = "../.."
	module     = "github.com/holdfast-dev/holdfast/server"
	repoPrefix = "github.com/holdfast-dev/holdfast/"
)

// layers lists the server's directories from the top down, as docs/design/architecture.md does. A package may
// import packages in its own directory or a lower one.
var layers = []string{
	"test",
	"operator",
	"deploy/helm",
	"cmd",
	"internal/cli",
	"holdfasttest",
	"internal/dev",
	"internal/redisproxy",
	"internal/serve",
	"console",
	"internal/config",
	"internal/cluster",
	"internal/rpc",
	"internal/telemetry",
	"internal/replication",
	"internal/journal",
	"internal/security",
	"internal/locktable",
	"internal/policy",
	"internal/lockname",
	"internal/input",
	"internal/age",
	"internal/wallclock",
	"internal/sleep",
	"internal/parallel",
	"internal/fsutil",
	"internal/failpoint",
	"internal/hang",
	"internal/poll",
}

// within reports whether pkg is parent or one of its subpackages.
func within(pkg, parent string) bool { return strings.HasPrefix(pkg+"/", parent+"/") }

// impureImports are forbidden in the lock table, which must be a pure function of state, time and
// command.
var impureImports = []string{
	"time", "os", "net", "net/http", "sync", "sync/atomic", "log", "log/slog", "math/rand", "math/rand/v2",
	"crypto/rand", "context", "io/fs", "os/signal", "runtime", "unsafe",
}

// isPure reports whether a package runs inside Apply and must therefore be deterministic.
func isPure(pkg string) bool {
	return within(pkg, lockTable) && pkg != lockTable+"/internal/tabletest" || pkg == "internal/policy" || pkg == "internal/lockname"
}

// pureLibraries are the third-party packages that the lock table may import. The parts that it uses
// are deterministic and perform no I/O or locking.
var pureLibraries = []string{"github.com/cespare/xxhash/v2", "github.com/tidwall/btree"}

// imports returns the non-test imports of each server package, keyed by its relative path.
func imports(t *testing.T) map[string][]string {
	t.Helper()
	found := map[string][]string{}
	err := filepath.WalkDir(serverDir, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		dir, err := filepath.Rel(serverDir, filepath.Dir(file))
		if err != nil {
			return err
		}
		pkg := filepath.ToSlash(dir)
		found[pkg] = append(found[pkg], "") // include packages without imports
		found[pkg] = append(found[pkg], importsOf(t, file)...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for pkg, names := range found {
		slices.Sort(names)
		found[pkg] = slices.Compact(names)[1:]
	}
	return found
}

// importsOf returns the import paths of a file.
func importsOf(t *testing.T, file string) []string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, spec := range parsed.Imports {
		name, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	return names
}

func layer(pkg string) (int, bool) {
	i := slices.IndexFunc(layers, func(dir string) bool { return within(pkg, dir) })
	return i, i >= 0
}

func TestPackagesImportDownwardsOnly(t *testing.T) {
	for pkg, names := range imports(t) {
		from, known := layer(pkg)
		if !known {
			t.Errorf("%s has no layer: add it to layers and to docs/design/architecture.md", pkg)
			continue
		}
		for _, name := range names {
			imported, inServer := strings.CutPrefix(name, module+"/")
			if !inServer {
				continue
			}
			to, known := layer(imported)
			if !known || to < from {
				t.Errorf("%s must not import %s, which is in a higher layer", pkg, imported)
			}
		}
	}
}

// What two command groups share belongs in a package below cli/internal.
func TestCommandGroupsAreIndependent(t *testing.T) {
	const cli = "internal/cli"
	for pkg, names := range imports(t) {
		for _, name := range names {
			imported := strings.TrimPrefix(name, module+"/")
			if pkg != cli && within(pkg, cli) && within(imported, cli) && !within(imported, cli+"/internal") {
				t.Errorf("%s imports %s", pkg, imported)
			}
		}
	}
}

func TestLockTableIsPure(t *testing.T) {
	for pkg, names := range imports(t) {
		if !isPure(pkg) {
			continue
		}
		for _, name := range names {
			switch {
			case slices.Contains(impureImports, name):
				t.Errorf("%s imports %s: it must be a function of state, time and command alone", pkg, name)
			case strings.Contains(name, "protobuf"), strings.Contains(name, "/proto/"):
				t.Errorf("%s imports %s: wire formats belong in raftnode/logcodec and rpc", pkg, name)
			case strings.HasPrefix(name, repoPrefix) && !isPure(strings.TrimPrefix(name, module+"/")):
				t.Errorf("%s imports %s: the lock table may import only pure packages", pkg, name)
			case strings.Contains(strings.SplitN(name, "/", 2)[0], ".") && !strings.HasPrefix(name, repoPrefix) &&
				!slices.Contains(pureLibraries, name):
				t.Errorf("%s imports %s: add it to pureLibraries if it is deterministic", pkg, name)
			}
		}
	}
}

func TestOnlyRaftnodeImportsRaft(t *testing.T) {
	for pkg, names := range imports(t) {
		for _, name := range names {
			if strings.HasPrefix(name, "github.com/hashicorp/raft") && !within(pkg, "internal/replication/raftnode") {
				t.Errorf("%s imports %s", pkg, name)
			}
		}
	}
}

// Programs that embed a node, such as users' tests, must not have to compile the cloud SDKs.
func TestOnlyCLIImportsCloudSDKs(t *testing.T) {
	adapters := []string{"internal/security/encryption/awskms", "internal/cluster/backup/store/blobstore"}
	sdks := []string{"gocloud.dev", "github.com/aws", "github.com/Azure", "cloud.google.com", "google.golang.org/api"}
	for pkg, names := range imports(t) {
		for _, name := range names {
			isSDK := slices.ContainsFunc(sdks, func(sdk string) bool { return within(name, sdk) })
			isAdapter := slices.Contains(adapters, strings.TrimPrefix(name, module+"/"))
			if isSDK && !slices.Contains(adapters, pkg) || isAdapter && !within(pkg, "internal/cli") {
				t.Errorf("%s imports %s", pkg, name)
			}
		}
	}
}

// Nor must they have to compile the OTLP exporter.
func TestOnlyCLIImportsExporters(t *testing.T) {
	const otlp = "internal/telemetry/tracing/otlp"
	for pkg, names := range imports(t) {
		for _, name := range names {
			if within(name, "go.opentelemetry.io/otel/exporters") && pkg != otlp || name == module+"/"+otlp && !within(pkg, "internal/cli") {
				t.Errorf("%s imports %s", pkg, name)
			}
		}
	}
}

// SDK users must not depend on the server, and the checkers must not share its bugs.
func TestSDKAndCheckersDoNotImportServer(t *testing.T) {
	for dir, allowed := range map[string]string{
		"sdk-go":               repoPrefix + "proto/",
		"conformance/model":    repoPrefix + "conformance/model",
		"conformance/check":    repoPrefix + "conformance/model",
		"conformance/blackbox": repoPrefix + "conformance/",
	} {
		files, err := filepath.Glob(filepath.Join(serverDir, "..", filepath.FromSlash(dir), "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no Go files in %s: %v", dir, err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, name := range importsOf(t, file) {
				if strings.HasPrefix(name, repoPrefix) && !strings.HasPrefix(name, allowed) &&
					!strings.HasPrefix(name, repoPrefix+dir+"/") {
					t.Errorf("%s imports %s", path.Join(dir, filepath.Base(file)), name)
				}
			}
		}
	}
}

// The Redis proxy must be able to do nothing that another client could not.
func TestRedisProxyUsesOnlyPublicAPI(t *testing.T) {
	for pkg, names := range imports(t) {
		for _, name := range names {
			imported, inServer := strings.CutPrefix(name, module+"/")
			allowed := within(imported, "internal/redisproxy") || imported == "internal/lockname" || imported == "internal/rpc/apierror"
			if within(pkg, "internal/redisproxy") && inServer && !allowed {
				t.Errorf("%s imports %s", pkg, imported)
			}
		}
	}
}

// The load generator must measure the same code path that applications use.
func TestLoadGeneratorUsesOnlyPublicAPI(t *testing.T) {
	for _, name := range imports(t)["internal/dev/loadgen"] {
		sdk := name == repoPrefix+"sdk-go" || name == repoPrefix+"sdk-go/credentials"
		if strings.HasPrefix(name, repoPrefix) && !sdk {
			t.Errorf("internal/dev/loadgen imports %s", name)
		}
	}
}
