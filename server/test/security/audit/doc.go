// Package audit tests the audit log of secured server processes under crashes and a full disk.
package audit
