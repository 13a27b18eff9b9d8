//go:build !linux

package raftnode

import raftboltdb "github.com/hashicorp/raft-boltdb/v2"

// keepUnmapped leaves the pages of the database to the system.
func keepUnmapped(*raftboltdb.BoltStore, func(error) error) {}
