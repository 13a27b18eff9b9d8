// Package cli assembles the holdfast command from its command groups.
//
// A new command belongs in the group whose subject it shares:
//
//	locks      take and release locks: lock, acquire, renew, release, escape
//	inspect    read the state of locks: ls, get, waits, explain, watch, history, stats, ...
//	control    intervene in other clients' locks: revoke, request-release, freeze, clear, ...
//	cluster    manage clusters: cluster, standby, namespace
//	backups    backup
//	security   auth, policy, role, quota, cert, audit, encryption
//	node       run nodes or read their files: server, dev, redis-proxy, config, debug
//	bench      generate load: bench
//
// Groups do not import each other. They share these packages:
//
//	internal/cmdutil       the global flags and streams (Env), the connection, and RPCs with retries
//	internal/exit          errors, hints and exit codes
//	internal/output        tables, JSON, and the text form of API messages
//	internal/recoverycmd   the flags and the report of the commands that start a new epoch
//	internal/supervise     the child processes of `holdfast lock`
//
// A command parses its flags, calls an RPC or a package of the server, and prints the result. Logic
// that would make sense without a terminal belongs in the package that owns the subject, such as
// replication/recovery. Results go to stdout and diagnostics to stderr, so that the output can be piped.
// A command returns its error instead of printing it. One that destroys something which the user has
// not named exactly, or which is hard to get back, first calls Env.Confirm.
//
// To add a command, list it in its group's commands.go or add it to its parent command, test it with
// a script in testdata/script, and run `make generate` to update docs/reference/cli.md. The tests in
// this directory run whole command lines, and unit tests are in the groups.
package cli
