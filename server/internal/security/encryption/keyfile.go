package encryption

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
)

// CreateKeyFile writes a new key to a file that only its owner can read, and returns the key's ID. The
// error matches fs.ErrExist if the file exists.
func CreateKeyFile(path string) (id string, err error) {
	entry, id := newKeyEntry()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return id, err
	}
	_, err = f.WriteString(entry)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return id, errors.Join(err, os.Remove(path))
	}
	return id, fsutil.SyncDir(filepath.Dir(path))
}

// PrependKey inserts a new key before those of a key file, and returns its ID. It replaces the file
// atomically, and keeps its owner and mode, so that the server can still read a file that root has updated.
func PrependKey(path string) (id string, err error) {
	entry, id := newKeyEntry()
	if _, err := (KeySource{Location: path}).IDs(); err != nil {
		return id, err
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return id, err
	}
	old, err := textfile.Read(path)
	if err != nil {
		return id, err
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), ".key")
	if err != nil {
		return id, err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.WriteString(entry + string(old))
	if err := errors.Join(err, fsutil.CopyPermissions(path, tmp.Name()), tmp.Sync(), tmp.Close()); err != nil {
		return id, err
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return id, err
	}
	return id, fsutil.SyncDir(filepath.Dir(path))
}

func newKeyEntry() (entry, id string) {
	line, id := GenerateKey()
	return fmt.Sprintf("# %s\n%s\n", id, line), id
}
