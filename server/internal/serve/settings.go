package serve

import (
	"cmp"
	"net"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// These delay a bootstrap so that an existing cluster can contact a member that lost its data.
const (
	// bootstrapWait exceeds the interval at which all members poll an unreachable one.
	bootstrapWait = 2 * time.Second
	// loopbackBootstrapWait keeps development nodes quick to start. It covers only a leader's attempts to reconnect.
	loopbackBootstrapWait = 100 * time.Millisecond
)

// NewConfig converts the operator's settings to a node configuration and validates it. It performs
// no I/O.
func NewConfig(settings *config.Config) (Config, error) {
	c := Config{
		Dir:             settings.Dir,
		Name:            settings.Name,
		Zone:            settings.Zone,
		EncryptionKey:   settings.Encryption.Source(),
		ClientAddr:      settings.Client.Listen,
		PeerAddr:        settings.Peer.Listen,
		AdminAddr:       settings.Admin.Listen,
		HealthAddr:      settings.Admin.HealthListen,
		AdvertiseClient: settings.Client.Advertise,
		AdvertisePeer:   settings.Peer.Advertise,
		Bootstrap:       settings.Bootstrap,
		BootstrapExpect: settings.BootstrapExpect,
		GracePeriod:     settings.GracePeriod,
		Join:            settings.Join,
		Rejoin:          settings.Rejoin || settings.Gateway,
		AllowOrigins:    settings.Client.AllowOrigins,
		AllowHosts:      settings.AllowHosts,
		Console:         settings.Console,
		TLS:             settings.TLS,
		Authenticate:    settings.AuthEnabled(),
		Auth:            settings.Auth,
		History:         settings.History,
		Backup:          settings.Backup,
		Sharding:        settings.Sharding,
		Insecure:        settings.Insecure,
		Pprof:           settings.Admin.Pprof,
		PublicMetrics:   settings.Admin.PublicMetrics,
		Timing:          raftnode.LAN,
		SnapshotBytes:   settings.SnapshotBytes,
		Trailing:        settings.Trailing,
	}
	c.DisableStats = !settings.Stats.Enabled
	c.Autopilot = autopilot.Config(settings.Autopilot)
	if c.Autopilot.MinVoters == 0 && len(c.Join) > 0 { // a node without --join expects no others
		c.Autopilot.MinVoters = max(autopilot.DefaultMinVoters, min(settings.BootstrapExpect, c.Autopilot.MaxVoters))
	}
	if settings.Standby {
		c.Kind = datadir.Standby
	}
	if settings.Gateway {
		c.Kind = datadir.Gateway
	}
	if settings.AuditEnabled() {
		c.Audit = &settings.Audit
	}
	c.DisableCompression = !settings.Peer.Compression
	if settings.Timing == "wan" {
		c.Timing = raftnode.WAN
	}
	if !isLoopback(cmp.Or(c.AdvertisePeer, c.PeerAddr)) {
		c.BootstrapWait = bootstrapWait
	} else if c.Bootstrap {
		c.BootstrapWait = loopbackBootstrapWait
	}
	return c, c.validate()
}

// isLoopback reports whether the host of a host:port is localhost or a loopback IP address.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // host is empty on error
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
