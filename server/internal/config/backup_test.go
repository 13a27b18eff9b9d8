package config

import (
	"strings"
	"testing"
	"time"
)

func TestBackupURLIsNotMisread(t *testing.T) {
	for url, want := range map[string]string{
		"s3://b/p?region=r&endpoint=http://s3.test;use_path_style=true": "query is malformed",
		"azblob://b/p?storage_account=hunter2%":                         "query is malformed",
		"gs://b/site#1?endpoint=http://gcs.test":                        "# as %23",
		"file:///mnt/site#1":                                            "# as %23",
		"s3://b/100%":                                                   "% as %25",
		"s3://s3.test:9000/b":                                           "name of a bucket",
		"s3://id:/hunter2@b":                                            "must not contain credentials",
		"s3://b?endpoint=https://id:hunter2@s3.test":                    "must not contain credentials",
	} {
		err := Backup{Interval: time.Hour, URL: url}.Validate()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", url, err, want)
		}
	}
	for _, url := range []string{"/mnt/site#1/100%", "s3://b/a@b:c;ü %23%25?endpoint=http://[::1]:9000&role=arn:aws:iam::1:role/a@b&"} {
		if err := (Backup{Interval: time.Hour, URL: url}).Validate(); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestPrintedURLsOmitSecrets(t *testing.T) {
	for url, want := range map[string]string{
		"azblob://c?sv=1&sig=hunter2&storage_account=a":   "azblob://c?sv=1&sig=REDACTED&storage_account=a",
		"s3://b?SecretAccessKey=hunter2&api-key=hunter2":  "s3://b?SecretAccessKey=REDACTED&api-key=REDACTED",
		"s3://b/key?kmskeyid=k&web_identity_token_file=f": "s3://b/key?kmskeyid=k&web_identity_token_file=f",
	} {
		settings := Config{Backup: Backup{URL: url}}
		if got := settings.Redacted()["backup"].(map[string]any)["url"]; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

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
