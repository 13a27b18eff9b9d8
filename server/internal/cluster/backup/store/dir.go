package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// PartialInfix follows the final name in the name of a file that is being written. A crash leaves it behind.
const PartialInfix = ".partial-"

// syncBytes is how much is written between syncs, because one large sync would delay a Raft log on the same disk.
const syncBytes = 1 << 20

// Dir is a Store in a directory, which it creates when needed. Only the owner can read its files.
type Dir string

// Put implements Store.
func (d Dir) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	return putFile(ctx, "", filepath.Join(string(d), key), write)
}

// putFile creates the file at path, and its parents as makeDirs does.
func putFile(ctx context.Context, root, path string, write func(io.Writer) error) error {
	parent := filepath.Dir(path)
	if err := cmp.Or(checkAbsent(path), makeDirs(root, parent)); err != nil {
		return err
	}
	f, err := os.CreateTemp(parent, filepath.Base(path)+PartialInfix)
	if err != nil {
		return err
	}
	err = cmp.Or(write(&syncingWriter{file: f}), f.Sync(), f.Close(), ctx.Err())
	if err == nil {
		err = publish(f.Name(), path)
	}
	_ = os.Remove(f.Name()) // publish may have renamed it
	return cmp.Or(err, fsutil.SyncDir(parent))
}

// publish prefers a hard link, which cannot replace a file. Some network file systems have none.
func publish(from, to string) error {
	err := os.Link(from, to)
	if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
		return err
	}
	if err := checkAbsent(to); err != nil {
		return err
	}
	return os.Rename(from, to)
}

func checkAbsent(path string) error {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, fs.ErrExist)
}

// makeDirs is like os.MkdirAll, but durable. It fails rather than create root, which is empty or a clean path.
func makeDirs(root, path string) error {
	if path == root {
		return checkRoot(root)
	}
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}
	if err := makeDirs(root, parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return fsutil.SyncDir(parent)
}

type syncingWriter struct {
	file     *os.File
	unsynced int
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.unsynced += n
	if err == nil && w.unsynced >= syncBytes {
		w.unsynced, err = 0, datadir.Datasync(w.file)
	}
	return n, err
}

// Get implements Store.
func (d Dir) Get(_ context.Context, key string) (io.ReadCloser, int64, error) {
	f, err := os.Open(filepath.Join(string(d), key))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// List implements Store.
func (d Dir) List(_ context.Context, dir, after string) iter.Seq2[Child, error] {
	return func(yield func(Child, error) bool) {
		entries, err := os.ReadDir(filepath.Join(string(d), dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield(Child{}, err)
			return
		}
		for _, e := range entries {
			if e.Name() <= after {
				continue
			}
			switch info, err := e.Info(); {
			case errors.Is(err, fs.ErrNotExist): // deleted in the meantime
			case err != nil:
				yield(Child{}, err)
				return
			case !yield(Child{Name: e.Name(), Size: info.Size(), IsDir: e.IsDir()}, nil):
				return
			}
		}
	}
}

// Delete implements Store.
func (d Dir) Delete(_ context.Context, key string) error {
	if err := os.Remove(filepath.Join(string(d), key)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// existingDir is a Dir that is unavailable while its root is missing. The root may be on a volume that is not
// mounted, so a new one would hide objects on the disk below the mount point, and pass for an empty store.
type existingDir struct{ Dir }

// checkRoot returns an error that does not match fs.ErrNotExist, which would say that an object is absent.
func checkRoot(root string) error {
	_, err := os.Stat(root)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s is missing; mount its volume or, for a new store, create it", root)
	}
	return err
}

// Put implements Store.
func (d existingDir) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	root := filepath.Clean(string(d.Dir))
	return putFile(ctx, root, filepath.Join(root, key), write)
}

// Get implements Store.
func (d existingDir) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	file, size, err := d.Dir.Get(ctx, key)
	if err != nil {
		return nil, 0, cmp.Or(checkRoot(string(d.Dir)), err)
	}
	return file, size, nil
}

// List implements Store.
func (d existingDir) List(ctx context.Context, dir, after string) iter.Seq2[Child, error] {
	return func(yield func(Child, error) bool) {
		for child, err := range d.Dir.List(ctx, dir, after) {
			if !yield(child, err) || err != nil {
				return
			}
		}
		if err := checkRoot(string(d.Dir)); err != nil { // last, because the volume can vanish during the listing
			yield(Child{}, err)
		}
	}
}

// Delete implements Store.
func (d existingDir) Delete(ctx context.Context, key string) error {
	return cmp.Or(d.Dir.Delete(ctx, key), checkRoot(string(d.Dir)))
}
