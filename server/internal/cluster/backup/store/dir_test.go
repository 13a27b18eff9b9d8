package store

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// HF-24.5
func TestExistingDirFailsWhileItsRootIsMissing(t *testing.T) {
	ctx, root := t.Context(), filepath.Join(t.TempDir(), "store")
	s := existingDir{Dir(root + "/")}
	useStore := func() map[string]error {
		errs := map[string]error{"List": nil}
		for _, err := range s.List(ctx, "absent/", "") {
			errs["List"] = err
		}
		errs["Put"] = s.Put(ctx, "a/b/key", func(io.Writer) error { return nil })
		file, _, err := s.Get(ctx, "a/b/key")
		if err == nil {
			err = file.Close()
		}
		errs["Get"], errs["Delete"] = err, s.Delete(ctx, "absent")
		return errs
	}
	for method, err := range useStore() {
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s without the root: got %v, want an outage", method, err)
		}
	}
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	for method, err := range useStore() {
		if err != nil {
			t.Errorf("%s with the root: got %v, want no error", method, err)
		}
	}
}
