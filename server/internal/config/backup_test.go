package config

import (
	"strings"
	"testing"
	"time"
)

func TestInvalidBackupSettings(t *testing.T) {
	for settings, want := range map[Backup]string{
		{}: "--backup-interval 0s: must be at least 1s",
		{Interval: time.Hour, ArchiveInterval: time.Hour}:          "between 100ms and 1m",
		{Interval: time.Hour, Retention: -1}:                       "must not be negative",
		{Interval: time.Hour, URL: "s3:///prefix"}:                 "must be a path",
		{Interval: time.Hour, URL: "file://relative/path"}:         "must be a path",
		{Interval: time.Hour, URL: "gcs://bucket"}:                 "gs://BUCKET/PATH",
		{Interval: time.Hour, URL: "gs://bucket/a.hfb"}:            "gs://bucket/a.hfb: must name a directory",
		{Interval: time.Hour, URL: "azblob://c/a.hfb?sig=hunter2"}: "azblob://c/a.hfb: must name a directory",
		{Interval: time.Hour, URL: "s3://bucket/a.hfb"}:            "not a backup file",
		{Interval: time.Hour, URL: "s3://id:hunter2@bucket"}:       "must not contain credentials",
	} {
		if err := settings.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v, want %q", settings, err, want)
		}
	}
}
