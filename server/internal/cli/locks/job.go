package locks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// jobMetadata describes the session of a command, as in "python backup.py via holdfast lock, myhost, pid 42".
// Arguments can hold secrets, so it has only the first that names a file, which is usually the script.
func jobMetadata(command []string) string {
	words := []string{command[0]}
	if i := slices.IndexFunc(command[1:], isFile); i >= 0 {
		words = append(words, command[1+i])
	}
	for i, word := range words {
		words[i] = fmt.Sprintf("%.64s", strings.ToValidUTF8(filepath.Base(word), "?"))
	}
	return strings.Join(words, " ") + " via " + cmdutil.MetadataForPID("lock", os.Getppid())
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
