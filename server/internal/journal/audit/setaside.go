package audit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// SetAside moves the audit files in dir to the subdirectory name, so that another node can start its
// log in dir. It resumes after a crash, and does nothing once that subdirectory exists. It fails if a
// running node uses dir.
func SetAside(dir, name string) error {
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	entries, err := lock.ReadDir(0)
	if err != nil || len(entries) == 0 {
		return err
	}
	target := filepath.Join(dir, name)
	if _, err := os.Stat(target); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	staging := target + ".partial"
	if err := os.MkdirAll(staging, 0o700); err != nil {
		return err
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".jsonl" || e.Name() == keysetFile {
			err = errors.Join(err, os.Rename(filepath.Join(dir, e.Name()), filepath.Join(staging, e.Name())))
		}
	}
	if err := errors.Join(err, fsutil.SyncDir(staging), fsutil.SyncDir(dir)); err != nil {
		return err
	}
	return errors.Join(os.Rename(staging, target), fsutil.SyncDir(dir))
}
