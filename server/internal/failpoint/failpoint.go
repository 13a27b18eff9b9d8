// Package failpoint names the steps between which a process may die. In a server that was built with the
// tag "failpoints" a test chooses some, and the process kills itself when it next gets to one of them; in any
// other server it costs nothing.
package failpoint

// DirEnv, in the environment, is where a test leaves what is to happen: a file named after the process
// id, with names of points in it, one a line.
const DirEnv = "HOLDFAST_FAILPOINTS"

// ReachedSuffix is added to the name of that file by the process that is about to die, which leaves the name of the
// point in it. Whoever has removed the file before can be sure that nothing happens.
const ReachedSuffix = ".reached"

// Names are those of all points.
var Names = []string{
	"before-snapshot", "during-snapshot-write", "after-snapshot-checksum", "during-snapshot-prune", "before-snapshot-close",
	"before-snapshot-checksum", "before-rename", "after-rename", "before-propose", "after-commit",
	"before-early-send", "after-early-send", "before-send", "after-send", "before-request-vote",
	"before-request-pre-vote", "before-sending-snapshot", "before-timeout-now", "before-learner",
	"before-voter", "before-vote", "after-vote", "before-apply", "after-apply", "after-observer",
	"before-fsm-snapshot", "before-restore", "after-restore", "before-persist", "before-append", "after-append",
	"before-log-delete", "after-log-delete", "before-barrier", "after-barrier", "before-leading", "before-transfer",
	"before-log", "before-answers", "before-forward", "after-forward",
}
