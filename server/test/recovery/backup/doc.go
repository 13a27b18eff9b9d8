// Package backup tests `holdfast backup` and scheduled backups with real processes and a real server for each
// kind of bucket.
// It needs SeaweedFS, which `make seaweedfs` installs.
package backup
