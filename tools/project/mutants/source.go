package main

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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
)

// sources maps paths relative to the repository root to the text of the files that can be mutated.
type sources map[string]string

func isSource(path string) bool {
	return sourcePath.MatchString(path) && !excludedPath.MatchString(path)
}

func git(ctx context.Context, root string, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", root}, args...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w", args[0], err)
	}
	return out, nil
}

// readCommit returns the sources under dir at a commit.
func readCommit(ctx context.Context, root, commit, dir string) (sources, error) {
	out, err := git(ctx, root, "archive", commit, dir)
	if err != nil {
		return nil, err
	}
	src := sources{}
	for archive := tar.NewReader(bytes.NewReader(out)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return src, nil
		}
		if err != nil {
			return nil, err
		}
		if isSource(header.Name) {
			text, err := io.ReadAll(archive)
			if err != nil {
				return nil, err
			}
			src[header.Name] = string(text)
		}
	}
}

// listFiles returns the regular files in the working tree that Git does not ignore.
func listFiles(ctx context.Context, root string) ([]string, error) {
	out, err := git(ctx, root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(strings.Split(string(out), "\x00"), func(path string) bool {
		info, err := os.Stat(filepath.Join(root, path))
		return err != nil || !info.Mode().IsRegular()
	}), nil
}

func readSources(root string, files []string) (sources, error) {
	src := sources{}
	for _, path := range files {
		if !isSource(path) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return nil, err
		}
		src[path] = string(text)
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
