package release

import (
	"debug/buildinfo"
	"debug/elf"
	"debug/macho"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/test/deploy/sandbox"
)

var (
	host          sandbox.Shell
	architectures = []string{"amd64", "arm64"}
)

// artifact returns the path of a file in dist. It substitutes VERSION in name.
func artifact(t *testing.T, name string) string {
	t.Helper()
	return sandbox.Repository(t, "dist/"+strings.ReplaceAll(name, "VERSION", sandbox.Version(t)))
}

func unpack(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	host.Run(t, "tar", "-C", dir, "-xf", archive)
	return dir
}

func linuxBinary(t *testing.T, program, arch string) string {
	t.Helper()
	return filepath.Join(unpack(t, artifact(t, program+"_VERSION_linux_"+arch+".tar.gz")), program)
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestChecksumsCoverEveryArtifact(t *testing.T) {
	sandbox.In(artifact(t, "")).Script(t, `
		sha256sum --check --strict checksums.txt
		diff <(cut -d' ' -f3 checksums.txt | sort) <(find . -maxdepth 1 -type f -name 'holdfast*' -printf '%f\n' | sort)`)
}

// `make operator-test` installs the same manifest.
func TestOperatorManifestHasTheCRDsAndTheImage(t *testing.T) {
	manifest, crds := read(t, artifact(t, "holdfast-operator_VERSION.yaml")), read(t, artifact(t, "holdfast-operator-crds_VERSION.yaml"))
	if n := strings.Count(crds, "\nkind: CustomResourceDefinition\n"); n != 2 || !strings.HasPrefix(manifest, crds) {
		t.Errorf("there are %d CRDs, want 2, with which the manifest must begin", n)
	}
	if want := "image: holdfast-operator:" + sandbox.Version(t) + "\n"; !strings.Contains(manifest, want) {
		t.Errorf("the manifest does not contain %q", want)
	}
}

func TestArchivesHavePortableBinariesNoticesAndSBOMs(t *testing.T) {
	for _, program := range []string{"holdfast", "holdfast-conformance"} {
		for _, platform := range []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64"} {
			t.Run(program+"_"+platform, func(t *testing.T) {
				archive := artifact(t, program+"_VERSION_"+platform+".tar.gz")
				dir := unpack(t, archive)
				sandbox.In(dir).Script(t, "ls LICENSE "+map[string]string{
					"holdfast":             "man/man1/holdfast-lock.1.gz completions/{_holdfast,holdfast.{bash,fish}} examples/holdfast.{yaml,service}",
					"holdfast-conformance": "README.md PROTOCOL.md CASES.md",
				}[program])
				binary := filepath.Join(dir, program)
				if goos, arch, _ := strings.Cut(platform, "_"); goos == "linux" {
					checkELF(t, binary, arch)
				} else {
					checkMachO(t, binary, arch)
				}

				info, err := buildinfo.ReadFile(binary)
				if err != nil || len(info.Deps) == 0 {
					t.Fatalf("the binary lists no modules; error: %v", err)
				}
				if want := os.Getenv("RELEASE_GO"); info.GoVersion != want {
					t.Errorf("the binary was compiled with %s, want RELEASE_GO, which is %q", info.GoVersion, want)
				}
				notices, sbom := read(t, dir+"/THIRD_PARTY_NOTICES"), readSBOM(t, archive+".spdx.json")
				for _, m := range info.Deps {
					if strings.HasPrefix(m.Path, "github.com/holdfast-dev/") {
						continue
					}
					name := m.Path + "@" + m.Version
					if noticed := strings.Contains(notices, "## "+name); !noticed || !sbom[name] {
						t.Errorf("%s: in notices: %v, in SBOM: %v, want both", name, noticed, sbom[name])
					}
				}
			})
		}
	}
}

func TestConsoleLibrariesHaveNoticesAndSBOM(t *testing.T) {
	var console struct{ Dependencies map[string]string }
	err := json.Unmarshal([]byte(read(t, sandbox.Repository(t, "server/console/package.json"))), &console)
	if err != nil || len(console.Dependencies) == 0 {
		t.Fatalf("the console lists no dependencies; error: %v", err)
	}
	notices := host.Run(t, "tar", "-xOf", artifact(t, "holdfast_VERSION_linux_amd64.tar.gz"), "THIRD_PARTY_NOTICES")
	sbom := readSBOM(t, artifact(t, "holdfast-console_VERSION.spdx.json"))
	for name, version := range console.Dependencies {
		if name == "@connectrpc/connect-query" {
			name += "-core" // the console bundles only what is re-exported from there
		}
		noticed, listed := strings.Contains(notices, "## "+name+" - "+version), sbom[name+"@"+version]
		if !noticed || !listed {
			t.Errorf("%s: in notices: %v, in SBOM: %v, want both", name, noticed, listed)
		}
	}
}

// readSBOM returns the packages of an SPDX document as NAME@VERSION.
func readSBOM(t *testing.T, path string) map[string]bool {
	t.Helper()
	var document struct {
		Packages []struct{ Name, VersionInfo string }
	}
	if err := json.Unmarshal([]byte(read(t, path)), &document); err != nil {
		t.Fatal(err)
	}
	packages := map[string]bool{}
	for _, p := range document.Packages {
		packages[p.Name+"@"+p.VersionInfo] = true
	}
	return packages
}

func checkELF(t *testing.T, path, arch string) {
	t.Helper()
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if want := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]; f.Machine != want {
		t.Errorf("got machine %v, want %v", f.Machine, want)
	}
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_DYNAMIC }) {
		t.Error("the binary is dynamically linked")
	}
}

// macOS does not support static executables, so its own libraries are allowed.
func checkMachO(t *testing.T, path, arch string) {
	t.Helper()
	f, err := macho.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if want := map[string]macho.Cpu{"amd64": macho.CpuAmd64, "arm64": macho.CpuArm64}[arch]; f.Cpu != want {
		t.Errorf("got CPU %v, want %v", f.Cpu, want)
	}
	libraries, err := f.ImportedLibraries()
	if err != nil {
		t.Fatal(err)
	}
	for _, library := range libraries {
		if !strings.HasPrefix(library, "/usr/lib/") && !strings.HasPrefix(library, "/System/") {
			t.Errorf("the binary needs %s, which is not part of macOS", library)
		}
	}
}

func TestLinuxArchivesServeLocks(t *testing.T) {
	for _, arch := range architectures {
		t.Run(arch, func(t *testing.T) { sandbox.UseBinary(t, linuxBinary(t, "holdfast", arch), arch) })
	}
}

func TestConformanceRunnerWorksOutsideTheRepository(t *testing.T) {
	server, dir := linuxBinary(t, "holdfast", runtime.GOARCH), t.TempDir()
	sandbox.In(sandbox.Repository(t, ""), "CGO_ENABLED=0").Run(t, "go", "build", "-o", dir+"/driver", "./conformance/drivers/go")
	for _, arch := range architectures {
		t.Run(arch, func(t *testing.T) {
			sandbox.In(dir).Emulate(arch).Expect(t, "1 passed", linuxBinary(t, "holdfast-conformance", arch), "run",
				"--binary", server, "--cmd", "./driver", "--only", "^wait/release-wakes-the-waiter$", "--time-scale", "10")
		})
	}
}
