package doctor

import (
	"cmp"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxDirectorySilence is five polls (HF-31.12). After the same time, the directory gives up on a member during a move.
const maxDirectorySilence = 5 * time.Second

func (e *exam) sharding() bool {
	const reconnect = "check that the other clusters are running, and the sharding.* settings and credentials on both sides"
	if err := e.facts.DirectoryError; err != nil {
		e.report(Unknown, retryRemedy, "cannot read the directory: %v", err)
	}
	d := e.directory
	if d.GetCluster() == "" {
		return false
	}
	isDirectory := d.GetCluster() == d.GetDirectory()
	switch {
	case !d.GetReconciled():
		e.report(Critical, reconnect+"; if one is lost for good, see `holdfast namespace --help`",
			"cluster %s serves no namespace until it is reconciled: %s", d.GetCluster(), cmp.Or(d.GetError(), "it is new or was recovered"))
	case d.GetError() != "":
		e.report(Warning, reconnect, "%s", d.GetError())
	case isOutOfContact(d):
		e.report(Warning, reconnect+"; if this cluster was declared lost, stop it",
			"the directory is out of contact, so token revocations do not arrive and redirects may be stale")
	}
	for _, c := range d.GetClusters() {
		if isDirectory && !c.GetReady() && !c.GetForgotten() && c.GetName() != d.GetCluster() {
			e.report(Warning, "run `holdfast cluster doctor` with its endpoints",
				"cluster %s is not ready: %s", c.GetName(), cmp.Or(c.GetError(), "it is being reconciled"))
		}
	}
	for _, entry := range d.GetNamespaces() {
		e.move(entry.GetNamespace(), entry.GetMove())
	}
	return true
}

func isOutOfContact(d *v1.GetDirectoryResponse) bool {
	return d.GetCluster() != d.GetDirectory() && (d.GetLastContact() == nil || d.GetLastContact().AsDuration() > maxDirectorySilence)
}

func (e *exam) move(namespace string, m *v1.NamespaceMove) {
	switch phase := m.GetPhase(); {
	case m == nil, phase == v1.MovePhase_MOVE_PHASE_COMPLETED, phase == v1.MovePhase_MOVE_PHASE_ABORTED:
	case m.GetError() != "":
		e.report(Warning, MoveRemedy(e.directory, namespace, m),
			"the move of namespace %s from %s to %s is delayed: %s", namespace, m.GetSource(), m.GetTarget(), m.GetError())
	case isOutOfContact(e.directory): // The move may have lapsed or ended, and only the directory can abort it.
		e.report(Note, MoveRemedy(e.directory, namespace, m),
			"namespace %s was moving from %s to %s at the last contact with the directory", namespace, m.GetSource(), m.GetTarget())
	default:
		e.report(Note, "wait, or run `holdfast namespace move "+namespace+" --abort`",
			"namespace %s is moving from %s to %s, so its acquires wait", namespace, m.GetSource(), m.GetTarget())
	}
}

// MoveRemedy says how to return a namespace to service if its move is delayed (HF-31.6).
func MoveRemedy(d *v1.GetDirectoryResponse, namespace string, m *v1.NamespaceMove) string {
	var needed string
	switch {
	case d.GetCluster() != d.GetDirectory():
		return "start or restore the directory cluster " + d.GetDirectory() + "; if it is lost for good, start an empty one and run " + forgetCommand(d.GetDirectory())
	case m.GetPhase() == v1.MovePhase_MOVE_PHASE_ACTIVATING:
		needed = m.GetTarget()
	case m.GetPhase() == v1.MovePhase_MOVE_PHASE_ABORTING:
		needed = m.GetSource()
	default:
		return "wait until the move continues or aborts by itself, or run `holdfast namespace move " + namespace + " --abort`"
	}
	if needed == d.GetDirectory() {
		return "the move finishes by itself once cluster " + needed + " accepts the namespace"
	}
	return "the move finishes once cluster " + needed + " responds; if it is lost for good, run " + forgetCommand(needed)
}

func forgetCommand(cluster string) string {
	return "`holdfast namespace forget-cluster " + cluster + " --grace DURATION` with its longest session TTL"
}
