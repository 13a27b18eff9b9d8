package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	sourcePath   = regexp.MustCompile(`\.(go|py|java|ts)$`)
	excludedPath = regexp.MustCompile(`_test\.go$|/_?gen/`)
	// comment approximates the comment syntax of all four languages. A false match is harmless
	// because it affects the edit and the source alike.
	comment = regexp.MustCompile(`(^|\s)(//|# |#$).*|^\s*(/\*|\*/|\* |\*$).*`)
)

// sources maps paths relative to the repository root to files that can be mutated.
type sources map[string]*source

type source struct {
	lines []string
	code  []string // normalized lines, without blank lines and comments
	index []int    // code[i] came from lines[index[i]]
}

func newSource(text string) *source {
	s := &source{lines: strings.Split(text, "\n")}
	for i, line := range s.lines {
		if code := normalize(line); code != "" {
			s.code, s.index = append(s.code, code), append(s.index, i)
		}
	}
	return s
}

func (s *source) text() string { return strings.Join(s.lines, "\n") }

// normalize removes comments and white space from a line.
func normalize(line string) string {
	return strings.Join(strings.Fields(comment.ReplaceAllString(line, "")), "")
}

// apply returns mutated copies of the files that m changes. Each edit must match exactly once.
func (m mutant) apply(original sources) (sources, error) {
	current, changed := maps.Clone(original), sources{}
	var path string
	for i, e := range m.edits {
		var start int
		var err error
		if path, start, err = e.find(current, path); err != nil {
			return nil, fmt.Errorf("edit %d: %w", i+1, err)
		}
		current[path] = e.replace(current[path], start)
		changed[path] = current[path]
	}
	return changed, nil
}

// find returns the file that matches e and the position of the match in source.code.
func (e edit) find(src sources, previousPath string) (path string, start int, err error) {
	var want []string
	for _, line := range e.lines {
		if code := normalize(line[1:]); line[0] != '+' && code != "" {
			want = append(want, code)
		}
	}
	if len(want) == 0 {
		return "", 0, errors.New("no context or removed lines")
	}
	var matches []string
	for p, s := range src {
		if e.dir == "" && p != previousPath || e.dir != "" && !strings.HasPrefix(p, e.dir+"/") {
			continue
		}
		for i := 0; i+len(want) <= len(s.code); i++ {
			if slices.Equal(s.code[i:i+len(want)], want) {
				path, start = p, i
				matches = append(matches, fmt.Sprintf("%s:%d", p, s.index[i]+1))
			}
		}
	}
	if len(matches) != 1 {
		slices.Sort(matches)
		return "", 0, fmt.Errorf("found %d matches, want 1 %v", len(matches), matches)
	}
	return path, start, nil
}

func (e edit) replace(s *source, start int) *source {
	out := slices.Clone(s.lines[:s.index[start]])
	next := start
	for _, line := range e.lines {
		switch {
		case line[0] == '+':
			out = append(out, line[1:])
		case normalize(line[1:]) == "":
		case line[0] == ' ':
			out = append(out, s.lines[s.index[next]])
			next++
		default:
			next++
		}
	}
	out = append(out, s.lines[s.index[next-1]+1:]...)
	return newSource(strings.Join(out, "\n"))
}

// listFiles returns the regular files in the working tree that Git does not ignore.
func listFiles(ctx context.Context, root string) ([]string, error) {
	out, err := exec.CommandContext(ctx, "git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return nil, fmt.Errorf("git ls-files: %w", err)
	}
	return slices.DeleteFunc(strings.Split(string(out), "\x00"), func(path string) bool {
		info, err := os.Stat(filepath.Join(root, path))
		return err != nil || !info.Mode().IsRegular()
	}), nil
}

func readSources(root string, files []string) (sources, error) {
	src := sources{}
	for _, path := range files {
		if !sourcePath.MatchString(path) || excludedPath.MatchString(path) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return nil, err
		}
		src[path] = newSource(string(text))
	}
	return src, nil
}

func copyFiles(from, to string, files []string) error {
	for _, path := range files {
		src, dst := filepath.Join(from, path), filepath.Join(to, path)
		info, err := os.Stat(src)
		if err != nil {
			return err
		}
		data, err := os.ReadFile(src)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(dst), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(dst, data, info.Mode().Perm()); err != nil {
			return err
		}
	}
	return nil
}
