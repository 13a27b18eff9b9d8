// Command notices prints the licenses and notices of the third-party code in Go programs.
//
//	notices ROOT PACKAGE...
//
// ROOT is the absolute path of a workspace or a module.
//
// It covers the Go runtime and every module that the packages link on a released platform, and fails
// if one of them has no license file.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const ownModules = "github.com/holdfast-dev/holdfast/"

const header = `# Third-party notices

Holdfast includes the following software without modification. The source code of each Go module,
including those under the Mozilla Public License, is available with "go mod download MODULE@VERSION".
`

var (
	licenseFile = regexp.MustCompile(`(?i)^(licen[sc]e|copying)(-\w+)?(\.txt|\.md)?$`)
	noticeFile  = regexp.MustCompile(`(?i)^(notice|patents)(\.txt|\.md)?$`)
)

// component is a module, or the Go distribution.
type component struct {
	root string
	dirs map[string]bool // linked packages and their parents, which may have licenses of their own
}

// components are keyed by MODULE@VERSION.
type components map[string]component

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: notices ROOT PACKAGE...")
	}
	all := components{}
	for _, goos := range []string{"linux", "darwin"} {
		for _, goarch := range []string{"amd64", "arm64"} {
			if err := all.load(os.Args[1], os.Args[2:], goos, goarch); err != nil {
				log.Fatal(err)
			}
		}
	}
	if err := all.write(os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func (c components) load(root string, packages []string, goos, goarch string) error {
	list := exec.Command("go", append([]string{"list", "-deps", "-json=Dir,Root,Module"}, packages...)...)
	list.Dir, list.Stderr = root, os.Stderr
	workspace := filepath.Join(root, "go.work")
	if _, err := os.Stat(workspace); err != nil {
		workspace = "off"
	}
	list.Env = append(os.Environ(), "GOWORK="+workspace, "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var pkg struct {
			Dir, Root string
			Module    *struct{ Path, Version, Dir string }
		}
		if err := decoder.Decode(&pkg); err != nil {
			return err
		}
		switch m := pkg.Module; {
		case m == nil:
			c.add("Go runtime and standard library", pkg.Root, pkg.Dir)
		case !strings.HasPrefix(m.Path, ownModules):
			c.add(m.Path+"@"+m.Version, m.Dir, pkg.Dir)
		}
	}
	return nil
}

func (c components) add(name, root, dir string) {
	if _, ok := c[name]; !ok {
		c[name] = component{root: root, dirs: map[string]bool{root: true}}
	}
	for ; len(dir) > len(root); dir = filepath.Dir(dir) {
		c[name].dirs[dir] = true
	}
}

func (c components) write(w io.Writer) error {
	out := bytes.NewBufferString(header)
	for _, name := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(out, "\n## %s\n", name)
		licensed := false
		for _, dir := range slices.Sorted(maps.Keys(c[name].dirs)) {
			entries, err := os.ReadDir(dir)
			if err != nil {
				return err
			}
			for _, entry := range entries {
				isLicense := licenseFile.MatchString(entry.Name())
				if entry.IsDir() || !isLicense && !noticeFile.MatchString(entry.Name()) {
					continue
				}
				path := filepath.Join(dir, entry.Name())
				text, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				licensed = licensed || isLicense
				fmt.Fprintf(out, "\n### %s\n\n%s\n", strings.TrimPrefix(path, c[name].root+"/"), text)
			}
		}
		if !licensed {
			return fmt.Errorf("%s has no license file in %s", name, c[name].root)
		}
	}
	_, err := out.WriteTo(w)
	return err
}
