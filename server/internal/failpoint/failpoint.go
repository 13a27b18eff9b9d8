// Package failpoint lets crash tests kill the server at named points in the code. It is active only
// in builds with the "failpoints" tag. In other builds, Reach compiles to nothing.
package failpoint

// DirEnv is the environment variable that names the control directory. To arm failpoints, a test
// writes their names, one per line, to a file in that directory named after the server's PID.
const DirEnv = "HOLDFAST_FAILPOINTS"

// ReachedSuffix is appended to the control file's name when a failpoint fires, and the renamed file
// holds that failpoint's name. The rename is atomic, so a test that succeeds in removing the
// control file knows that no failpoint will fire.
const ReachedSuffix = ".reached"

// If a process has failpoints and DirEnv, an acquire with one of these owner keys causes a panic whenever its
// entry is applied: in the lock table, or in the consumers of the entry, which only a running node has.
const (
	PanicInTable    = "failpoint-panic-in-table"
	PanicInConsumer = "failpoint-panic-in-consumer"
)

// Names lists all failpoints.
var Names = []string{
	"before-snapshot", "during-snapshot-write", "after-snapshot-checksum", "during-snapshot-prune", "before-snapshot-close",
	"before-snapshot-checksum", "before-rename", "after-rename", "before-propose", "after-commit",
	"before-early-send", "after-early-send", "before-send", "after-send", "before-request-vote",
	"before-request-pre-vote", "before-sending-snapshot", "before-timeout-now", "before-learner",
	"before-voter", "before-vote", "after-vote", "before-apply", "after-apply", "after-observer",
	"before-fsm-snapshot", "before-restore", "after-restore", "before-persist", "before-append", "after-append",
	"before-log-delete", "after-log-delete", "before-barrier", "after-barrier", "before-leading", "before-transfer",
	"before-log", "before-responses", "before-forward", "after-forward",
}
