package audit

import (
	"bytes"
	"fmt"
)

// formatVersion is the highest format that this build reads. The checkpoints of a later format start with
// the member "version", which format 1 omits. A file has one format, so its first line identifies it.
const formatVersion = sealedFormat

// sealedFormat has encrypted records (sealed.go). Plain files are still written in format 1.
const sealedFormat = 2

// NewerFormatError reports audit files or checkpoints that a later version has written.
type NewerFormatError struct{ Version int }

func (e *NewerFormatError) Error() string {
	return fmt.Sprintf("the audit log has format %d, but this version supports up to %d", e.Version, formatVersion)
}

// Hint suggests a fix to the operator.
func (e *NewerFormatError) Hint() string {
	return "use the version of Holdfast that wrote it, or a later one"
}

// checkVersion returns a *NewerFormatError for an encoded checkpoint of a later format.
func checkVersion(checkpoint []byte) error {
	rest, ok := bytes.CutPrefix(checkpoint, []byte(`{"version":`))
	if !ok {
		return nil
	}
	var version int
	if _, err := fmt.Fscanf(bytes.NewReader(rest), "%d,", &version); err == nil && version > formatVersion {
		return &NewerFormatError{Version: version}
	}
	return nil
}
