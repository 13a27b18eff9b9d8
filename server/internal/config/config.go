// Package config loads a node's settings from a YAML file, the environment and flags, in increasing
// order of precedence (HF-13.1).
//
// Each setting is one tagged field of Config or of a nested struct, called a section:
//
//	key:"max_age"   YAML key within the section (required)
//	help:"..."      description for --help and the reference (required)
//	default:"30d"   default in flag syntax; not available in list elements
//	flag:"name"     flag, if it is not the full key with hyphens, such as --audit-max-age
//	env:"NAME"      variable after HOLDFAST_, if it is not the flag in upper case
//	secret:"true"   has no flag, and is never printed
//	hidden:"true"   is left out of --help and the reference
//	protects:"true" is off if empty, so an empty flag or key in the file is refused as a slip
//
// A setting can be a string, bool, number, time.Duration, encoding.TextUnmarshaler, a pointer to one
// of these (nil if unset), or a []string. It can also be a map or a list of tagged structs, which has
// no flag and is written as YAML or JSON in the environment. A string whose key is dir, or ends with _dir
// or _file, is checked as a path.
//
// A section may have the methods Validate() error, which must not perform I/O, and CheckFiles()
// error, which must not write. The methods of Config with the same names call them.
//
// After adding a setting, pass it to the node in serve.NewConfig and run `make generate`.
package config

import (
	"cmp"
	"fmt"
	"log/slog"
	"regexp"
	"time"
)

// Config holds all settings of `holdfast server`.
type Config struct {
	Dir             string        `key:"dir" help:"data directory, which also stores the node's identity (required)"`
	Name            string        `key:"name" env:"NODE_NAME" help:"name of a new node; it becomes the prefix of the node ID and is accepted in its place"`
	Zone            string        `key:"zone" help:"failure domain of this node, such as an availability zone; voters are spread across zones"`
	Gateway         bool          `key:"gateway" help:"join as a gateway, which serves clients but never votes; applies to an empty data directory"`
	Standby         bool          `key:"standby" help:"join as a standby, which follows the log and can be promoted after a disaster; applies to an empty data directory"`
	Bootstrap       bool          `key:"bootstrap" help:"bootstrap a single-node cluster if the data directory is empty"`
	BootstrapExpect int           `key:"bootstrap_expect" help:"bootstrap a cluster when this many nodes in --join confirm that they have no state"`
	GracePeriod     time.Duration `key:"grace_period" default:"30s" help:"time without grants in a new cluster, and after a loss of data is detected; use the longest session TTL plus lock delay, and the same value on all nodes"`
	Join            []string      `key:"join" help:"peer addresses (host:port) of the cluster; a DNS name may resolve to several nodes"`
	Rejoin          bool          `key:"rejoin" help:"if this node has been removed, move its data aside at startup and join as a new member; gateways always do"`
	Listen          string        `key:"listen" default:"127.0.0.1" help:"host to listen on, for ports without their own address"`
	ClientPort      int           `key:"client_port" default:"7480" help:"client port; by default, the peer and admin ports are the next two"`
	Advertise       string        `key:"advertise" help:"host that clients and peers use to reach this node (default: the listen host)"`
	Insecure        bool          `key:"insecure" help:"allow listening on a non-loopback address without TLS and authentication"`
	AllowHosts      []string      `key:"allow_hosts" flag:"allow-host" help:"further host names accepted in the Host header while authentication is off, or * for any"`
	Timing          string        `key:"timing" default:"lan" help:"Raft timing profile: lan for latencies of a few milliseconds, otherwise wan"`
	Drain           time.Duration `key:"drain" default:"10s" help:"maximum time to wait for in-flight requests on shutdown"`
	ShutdownWait    time.Duration `key:"shutdown_wait" help:"maximum time for which a voter keeps serving after SIGTERM while the quorum depends on it (default: no wait)"`

	// These let tests trigger snapshots and log compaction quickly.
	SnapshotBytes int64  `key:"snapshot_bytes" hidden:"true" help:"mean log bytes between snapshots (default: 16 MiB)"`
	Trailing      uint64 `key:"trailing" hidden:"true" help:"minimum number of log entries kept after a snapshot (default: 256)"`

	Autopilot Autopilot `key:"autopilot" help:"automatic membership changes; use the same values on all nodes"`

	Console Console `key:"console" help:"the web console"`

	Client Client `key:"client" help:"the client port, which serves Connect, gRPC and gRPC-Web"`
	Peer   Peer   `key:"peer" help:"the peer port, which carries traffic between nodes"`
	Admin  Admin  `key:"admin" help:"the admin port, which serves health checks and metrics"`
	Log    Log    `key:"log" help:"the server log, which is written to stderr"`
	TLS    TLS    `key:"tls" help:"TLS on all three ports"`
	Auth   Auth   `key:"auth" help:"authentication of clients"`
	Audit  Audit  `key:"audit" help:"the audit log"`
	Stats  Stats  `key:"stats" help:"lock statistics"`

	History    History    `key:"history" help:"the history of holds and waits"`
	Encryption Encryption `key:"encryption" help:"encryption at rest"`
	Backup     Backup     `key:"backup" help:"scheduled backups and the log archive"`
	Tracing    Tracing    `key:"tracing" help:"OpenTelemetry tracing"`
	Sharding   Sharding   `key:"sharding" help:"distribution of namespaces over several clusters; use the same values on all nodes"`
}

// Log configures the server log.
type Log struct {
	Format string     `key:"format" default:"text" help:"log format: text or json"`
	Level  slog.Level `key:"level" default:"info" help:"minimum log level: debug, info, warn or error"`
}

// Validate checks the log settings.
func (l Log) Validate() error {
	if l.Format != "text" && l.Format != "json" {
		return Errorf("use json for log collectors", "--log-format %q: must be text or json", l.Format)
	}
	return nil
}

var zonePattern = regexp.MustCompile(`^[A-Za-z0-9._-]{1,63}$`)

var nodeNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// CheckNodeName validates the value of --name, which may be empty.
func CheckNodeName(name string) error {
	if name == "" || nodeNamePattern.MatchString(name) {
		return nil
	}
	return Errorf("for example --name db-1",
		"--name %q: must be at most 40 letters, digits, '.', '_' or '-', and start with a letter or digit", name)
}

// Validate checks the settings without reading the files that they refer to.
func (c *Config) Validate() error {
	switch {
	case c.Dir == "":
		return Errorf("holdfast server --dir DIR --bootstrap", "--dir is required")
	case c.ClientPort < 1 || c.ClientPort > 65533:
		return Errorf("the node also uses the next two ports", "--client-port %d: must be between 1 and 65533", c.ClientPort)
	case CheckNodeName(c.Name) != nil:
		return CheckNodeName(c.Name)
	case c.Zone != "" && !zonePattern.MatchString(c.Zone):
		return Errorf("for example --zone us-east-1a", "--zone %q: must be at most 63 letters, digits, '.', '_' or '-'", c.Zone)
	case c.Timing != "lan" && c.Timing != "wan":
		return Errorf("use wan for nodes in different regions", "--timing %q: must be lan or wan", c.Timing)
	case c.AuthEnabled() && !c.TLS.Enabled() && !c.Insecure:
		return Errorf("set --tls-dir, or pass --insecure if a service mesh protects the peer port",
			"authentication without TLS can be bypassed through the peer port")
	case c.Standby && c.Gateway:
		return Errorf("a standby also serves clients", "--standby cannot be combined with --gateway")
	case c.GracePeriod < 0 || c.GracePeriod > 24*time.Hour:
		return Errorf("use the longest session TTL plus lock delay, or 0s for a test cluster", "--grace-period %s: must be from 0s to 24h", c.GracePeriod)
	case c.Drain < 0:
		return Errorf("use 0s to stop immediately", "--drain %s: must not be negative", c.Drain)
	case c.ShutdownWait < 0:
		return Errorf("use 0s to stop without waiting for a spare voter", "--shutdown-wait %s: must not be negative", c.ShutdownWait)
	}
	return cmp.Or(c.validateListeners(), c.validateAuth(), c.validateConsole(), c.validateAuditKey(), c.validateSharding(),
		eachSection(c, validator.Validate))
}

// CheckFiles checks the files that the settings refer to. It changes nothing.
func (c *Config) CheckFiles() error { return eachSection(c, fileChecker.CheckFiles) }

type (
	validator   interface{ Validate() error }
	fileChecker interface{ CheckFiles() error }
)

// Error reports an invalid setting.
type Error struct{ message, hint string }

// Errorf returns an *Error. The hint may be empty.
func Errorf(hint, format string, args ...any) error {
	return &Error{message: fmt.Sprintf(format, args...), hint: hint}
}

func (e *Error) Error() string { return e.message }

// Hint suggests a fix to the operator.
func (e *Error) Hint() string { return e.hint }
