package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// A tree is the working tree of the repository, with its history.
type tree struct {
	root    string
	sources sources
	commits map[string]sources // a cache of readCommit
}

// A mutation is the result of applying a mutant.
type mutation struct {
	files    sources // only those that changed
	followed []merged
}

// check verifies that each mutant applies and that its test exists.
func (t *tree) check(ctx context.Context, mutants []mutant, verbose bool) error {
	var errs []error
	for _, m := range mutants {
		changed, err := t.mutate(ctx, m)
		changed.printFollowed(m, verbose)
		if err := errors.Join(err, t.findTest(m)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return errors.Join(errs...)
}

func (c mutation) printFollowed(m mutant, verbose bool) {
	for _, f := range c.followed {
		fmt.Printf("%s: followed its code to %s:%d\n", m.name, f.path, f.line)
		if verbose {
			fmt.Print(f.hunk)
		}
	}
}

// mutate applies each edit of m at its only match. An edit with no match, or several, is followed from the past.
func (t *tree) mutate(ctx context.Context, m mutant) (mutation, error) {
	current, result := maps.Clone(t.sources), mutation{files: sources{}}
	var path string
	for i, e := range m.edits {
		if at, err := e.find(current, path); err == nil {
			path = at.path
			current[path] = e.replace(current[path], at)
		} else {
			f, followErr := t.followEdit(ctx, m, i, current)
			if followErr != nil {
				return mutation{}, fmt.Errorf("edit %d: %w, and %w", i+1, err, followErr)
			}
			path = f.path
			current[path] = f.text
			result.followed = append(result.followed, f)
		}
		result.files[path] = current[path]
	}
	return result, nil
}

// followEdit follows edit i of m from the last commit that changed the mutant and in which the edits match.
func (t *tree) followEdit(ctx context.Context, m mutant, i int, current sources) (merged, error) {
	log, err := git(ctx, t.root, "log", "--follow", "--format=%h", "--", m.path)
	if err != nil {
		return merged{}, err
	}
commits:
	for commit := range strings.FieldsSeq(string(log)) {
		past := sources{}
		for _, e := range m.edits[:i+1] {
			if dir, _, _ := strings.Cut(e.dir, "/"); dir != "" {
				key := commit + ":" + dir
				if t.commits[key] == nil {
					if t.commits[key], err = readCommit(ctx, t.root, commit, dir); err != nil {
						return merged{}, err
					}
				}
				maps.Copy(past, t.commits[key])
			}
		}
		var at match
		for j, e := range m.edits[:i+1] {
			if at, err = e.find(past, at.path); err != nil {
				continue commits
			}
			if j < i {
				past[at.path] = e.replace(past[at.path], at)
			}
		}
		f, err := follow(m.edits[i], at, past, current)
		if err != nil {
			return merged{}, fmt.Errorf("since it matched %s:%d in commit %s, %w", at.path, at.lines[0]+1, commit, err)
		}
		return f, nil
	}
	return merged{}, errors.New("it matches in no commit that changed the mutant")
}

// findTest returns an error unless the test of m exists. It does not look for subtests.
func (t *tree) findTest(m mutant) error {
	list := t.listIDs
	pattern := "^" + regexp.QuoteMeta(m.test) + "$"
	if m.kind == goTest {
		list = t.listFunctions
		pattern, _, _ = strings.Cut(m.test, "/")
	}
	selects, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	names, err := list(m)
	if err == nil && !slices.ContainsFunc(names, selects.MatchString) {
		return fmt.Errorf("no test matches the header %s: %s", m.kind, m.test)
	}
	return err
}

// listFunctions returns the tests in the Go package of m.
func (t *tree) listFunctions(m mutant) (names []string, err error) {
	paths, err := filepath.Glob(filepath.Join(t.root, m.testDir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		for _, found := range testFunction.FindAllSubmatch(text, -1) {
			names = append(names, string(found[1]))
		}
	}
	return names, nil
}

// listIDs returns the cases or the transcripts in the area of m.
func (t *tree) listIDs(m mutant) (ids []string, err error) {
	area, _, _ := strings.Cut(m.test, "/")
	text, err := os.ReadFile(filepath.Join(t.root, "conformance", strings.ToLower(m.kind)+"s", area+".yaml"))
	if err != nil {
		return nil, err
	}
	var file struct{ Cases, Transcripts []struct{ Name string } }
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	for _, test := range slices.Concat(file.Cases, file.Transcripts) {
		ids = append(ids, area+"/"+strings.ReplaceAll(test.Name, " ", "-"))
	}
	return ids, nil
}
