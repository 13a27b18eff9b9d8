package raftnode

import (
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// Data of commit 9e9b5447 is replayed in semantics version 0, which the first leader ends (HF-10.20).

// reportV0 calls report if the restored snapshot, or else the first command in the log, is of version 0. Raft
// applies that command only once it has heard from a leader, which must not be one of 9e9b5447.
func (n *Node) reportV0(logs raft.LogStore, report func()) error {
	if report == nil {
		return nil
	}
	table := n.fsm.table
	if table.ClusterID() == "" {
		commands, err := firstLoggedCommands(logs)
		if err != nil {
			return err
		}
		table = locktable.New()
		table.DetectV0(commands)
	}
	if _, ok := MigrationEntry(table); ok {
		report()
	}
	return nil
}

func firstLoggedCommands(logs raft.LogStore) ([]lockcmd.Command, error) {
	first, err := logs.FirstIndex()
	if err != nil || first == 0 {
		return nil, err
	}
	last, err := logs.LastIndex()
	for index := first; err == nil && index <= last; index++ {
		var l raft.Log
		if err = logs.GetLog(index, &l); err == nil && l.Type == raft.LogCommand {
			entry, _ := logcodec.Decode(l.Data) // Apply reports the error, unless a leader replaces the entry
			return entry.Commands, nil
		}
	}
	return nil, err
}

// MigrationEntry returns the entry that ends semantics version 0. ok is false if the table has another version.
func MigrationEntry(table locktable.Table) (_ logcodec.Entry, ok bool) {
	migration := table.Migration()
	if migration == nil {
		return logcodec.Entry{}, false
	}
	return logcodec.Entry{Version: migration.Version, Stamp: table.Time(), Commands: []lockcmd.Command{migration}}, true
}

// ensureMigrated proposes the end of version 0 if it is active. A duplicate has no effect.
func (n *Node) ensureMigrated() bool {
	var entry logcodec.Entry
	var due bool
	n.View(func(t locktable.Table) { entry, due = MigrationEntry(t) })
	if !due {
		return true
	}
	if err := n.Propose(entry).Err(); err != nil {
		n.log.Warn("failed to commit the migration of the data of commit 9e9b5447", "error", err)
		return false
	}
	n.log.Info("migrated the data of commit 9e9b5447", "semantics_version", entry.Version)
	return true
}
