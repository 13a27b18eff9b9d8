package doctor

import (
	"slices"
	"strings"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

const maxArchiveLag = time.Minute

func (e *exam) backups() bool {
	members := slices.DeleteFunc(e.examined(), func(m member) bool { return isGateway(m.Member) })
	if !slices.ContainsFunc(members, hasStore) {
		if len(members) > 0 {
			e.report(Note, "for production, set --backup-url on every node", "the cluster takes no scheduled backups")
		}
		return true
	}
	leader := e.status.GetBackup()
	if leader == nil {
		e.report(Unknown, retryRemedy, "no leader has reported on the backups")
	} else if leader.GetStore() != "" {
		e.schedule(leader)
	}
	for _, m := range members {
		e.store(m, leader)
	}
	return true
}

func hasStore(m member) bool { return m.exam.GetStore() != nil }

func (e *exam) schedule(backup *v1.BackupStatus) {
	remedy := "check the leader's log, and that it can write to " + backup.GetStore()
	if backup.GetError() != "" {
		e.report(Warning, remedy, "backups are failing: %s", backup.GetError())
	}
	if age, interval := backup.GetLastBackupAge(), backup.GetInterval().AsDuration(); age == nil {
		e.report(Warning, remedy, "the leader knows of no backup")
	} else if age.AsDuration() > 2*interval {
		e.report(Warning, remedy, "the newest backup is %s old, but one is due every %s", age.AsDuration().Round(time.Second), interval)
	}
	if lag := backup.GetArchiveLag().AsDuration(); lag > maxArchiveLag {
		e.report(Warning, remedy, "the log archive is %s behind", lag.Round(time.Second))
	}
}

// store checks that a member could continue the leader's backups, and that they would outlive the member. A
// standby may have a store of its own, or none.
func (e *exam) store(m member, leader *v1.BackupStatus) {
	const elsewhere = "set --backup-url on every node to the same bucket or network file system"
	id, store := m.GetNodeId(), m.exam.GetStore()
	if store.GetPlacement() == peerv1.Placement_PLACEMENT_DATA_DIRECTORY {
		e.report(Critical, elsewhere, "the backup store of %s, %s, is inside its data directory and would be lost with it", id, store.GetStore())
	} else if store.GetPlacement() == peerv1.Placement_PLACEMENT_SAME_FILE_SYSTEM {
		e.report(Warning, elsewhere, "the backup store of %s, %s, is on the same file system as its data directory and would be lost with it",
			id, store.GetStore())
	}
	switch {
	case store.GetError() != "":
		e.report(Warning, "check the node's credentials, permissions and mounts; any voter can become the leader that writes the backups",
			"%s cannot use the backup store %s: %s", id, store.GetStore(), store.GetError())
	case !isRegular(m.Member):
	case store == nil:
		e.report(Warning, elsewhere, "%s has no backup store, so there are no backups while it leads", id)
	case leader.GetLastBackupIndex() > 0 && !store.GetHasBackup() && store.GetStore() != leader.GetStore():
		e.report(Warning, elsewhere, "the backup store of %s is %s, but that of the leader is %s", id, store.GetStore(), leader.GetStore())
	case leader.GetLastBackupIndex() > 0 && !store.GetHasBackup():
		e.report(Warning, elsewhere, "%s does not find the newest backup in %s, so the store is not shared or has been emptied", id, store.GetStore())
	case store.GetPlacement() == peerv1.Placement_PLACEMENT_OTHER_FILE_SYSTEM && len(e.where(isRegular)) == 1:
		e.report(Note, "make sure that it is a network file system, or copy it to another machine",
			"no other node can confirm that %s outlives the machine of %s", store.GetStore(), id)
	}
}

func (e *exam) encryption() bool {
	if !slices.ContainsFunc(e.reachable(), func(m *v1.Member) bool { return e.facts.Members[m.GetNodeId()].GetFiles().GetEncrypted() }) {
		return false
	}
	members := e.withFiles()
	for _, m := range members {
		id, files := m.GetNodeId(), m.exam.GetFiles()
		switch {
		case !files.GetEncrypted():
			e.report(Warning, "replace it with a new node that has --encryption-key", "%s is not encrypted, unlike other members", id)
		case len(files.GetWrappingKeys()) == 0:
			e.report(Unknown, retryRemedy, "the keys of %s cannot be read", id)
		case files.GetKeyPlacement() == peerv1.Placement_PLACEMENT_DATA_DIRECTORY:
			e.report(Warning, "move the key file elsewhere, and keep a copy away from the nodes",
				"the key file of %s is inside its data directory, so it is lost or stolen together with the data", id)
		case isRegular(m.Member) && hasStore(m):
			e.backupKey(m, members)
		}
	}
	return true
}

// backupKey checks that the key with which m would encrypt backups outlives m.
func (e *exam) backupKey(m member, members []member) {
	key := m.exam.GetFiles().GetWrappingKeys()[0]
	if !strings.HasPrefix(key, "file:") || slices.ContainsFunc(members, func(other member) bool {
		return other.Member != m.Member && slices.Contains(other.exam.GetFiles().GetWrappingKeys(), key)
	}) {
		return
	}
	severity, remedy := Note, "keep a copy of the key file away from the node"
	if len(members) > 1 {
		severity, remedy = Warning, "give every node the same key file, and keep a copy away from the nodes"
	}
	e.report(severity, remedy, "only %s is known to have key %s, without which its backups cannot be restored", m.GetNodeId(), key)
}
