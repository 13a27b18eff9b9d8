package config

import (
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// Backup configures scheduled backups and the log archive (HF-24.4).
type Backup struct {
	URL             string        `key:"url" protects:"true" help:"directory, or s3://, gs:// or azblob:// URL, to which the leader writes backups and its log; set it on every node"`
	Interval        time.Duration `key:"interval" default:"1h" help:"time between base backups"`
	ArchiveInterval time.Duration `key:"archive_interval" default:"2s" help:"time between uploads of new log entries; 0s turns the log archive off"`
	Retention       time.Duration `key:"retention" default:"7d" help:"how far back a restore can go; 0s never deletes anything"`
}

// Validate checks the schedule and the form of the URL.
func (b Backup) Validate() error {
	switch {
	case b.Interval < time.Second:
		return Errorf("", "--backup-interval %s: must be at least 1s", b.Interval)
	case b.ArchiveInterval != 0 && (b.ArchiveInterval < 100*time.Millisecond || b.ArchiveInterval > time.Minute):
		return Errorf("use 0s to turn the log archive off", "--backup-archive-interval %s: must be between 100ms and 1m", b.ArchiveInterval)
	case b.Retention < 0:
		return Errorf("use 0s to keep everything", "--backup-retention %s: must not be negative", b.Retention)
	case b.URL == "":
		return nil
	}
	const hint = "for example /mnt/backups or s3://backups/holdfast?region=eu-west-1"
	location, err := store.Parse(b.URL)
	if err != nil {
		return Errorf(hint, "--backup-url: %v", err)
	}
	if strings.HasSuffix(location.String(), store.Extension) {
		return Errorf(hint, "--backup-url %s: must name a directory or prefix, not a backup file", location)
	}
	return nil
}
