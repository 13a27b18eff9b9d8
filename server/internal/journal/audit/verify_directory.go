package audit

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// checkEntries reports everything in dir that a node does not put there. The chains do not cover such
// a file, but a log shipper may read it.
func (v *verifier) checkEntries(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch regular := e.Type().IsRegular(); {
		case regular && isChainFile(e.Name()):
		case regular && strings.TrimSuffix(e.Name(), fsutil.TempSuffix) == keysetFile:
		case regular && isStagedFile(e.Name()) && hasNoRecords(path):
		case e.IsDir() && e.Name() == "lost+found" && hasNoEntries(path): // dir is a mount point
		case e.IsDir() && strings.HasPrefix(e.Name(), fsutil.ReplacedPrefix): // see SetAside
			v.Unproven = append(v.Unproven, path+" has the log of a replaced node, which must be verified separately")
		default:
			v.Problems = append(v.Problems, Problem{File: path,
				Message: "not a regular file of the audit log: it was added, renamed or replaced"})
		}
	}
	return err
}

// hasNoRecords reports whether a staged file is gone, is empty or consists of one checkpoint.
func hasNoRecords(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxLineBytes))
	l, _ := parseLine(data)
	return err == nil && (len(data) == 0 || l.checkpoint != nil)
}

// hasNoEntries reports whether this user sees nothing in a directory. Usually only root can read lost+found.
func hasNoEntries(path string) bool {
	entries, _ := os.ReadDir(path)
	return len(entries) == 0
}
