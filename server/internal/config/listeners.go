package config

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// Client configures the client port.
type Client struct {
	Listen       string   `key:"listen" help:"host:port to listen on for clients (default: --listen and --client-port)"`
	Advertise    string   `key:"advertise" help:"URL at which clients reach this node (default: --advertise and the client port)"`
	AllowOrigins []string `key:"allow_origins" flag:"allow-origin" help:"allowed CORS origins, such as https://app.example.com, or * for any (default: none)"`
}

// Peer configures the peer port.
type Peer struct {
	Listen    string `key:"listen" help:"host:port to listen on for other nodes (default: --listen and --client-port + 1)"`
	Advertise string `key:"advertise" help:"host:port at which other nodes reach this node (default: --advertise and the peer port)"`

	Compression bool `key:"compression" default:"true" help:"compress the log entries and snapshots that this node sends"`
}

// Admin configures the admin port.
type Admin struct {
	Listen string `key:"listen" help:"host:port to listen on for health checks and metrics (default: --listen and --client-port + 2)"`
	Pprof  bool   `key:"pprof" flag:"pprof" help:"serve Go profiles at /debug/pprof/ on the admin port"`

	PublicMetrics bool `key:"public_metrics" flag:"public-metrics" help:"serve /metrics without a credential; otherwise it needs the monitor action"`

	HealthListen string `key:"health_listen" flag:"health-listen" help:"host:port that also serves /healthz and /readyz, without TLS, for load balancers that lack TLS 1.3 (default: none)"`
}

// resolveListeners derives the addresses that are not set from Listen, ClientPort and Advertise.
func (c *Config) resolveListeners() {
	for offset, address := range []*string{&c.Client.Listen, &c.Peer.Listen, &c.Admin.Listen} {
		*address = cmp.Or(*address, net.JoinHostPort(strings.Trim(c.Listen, "[]"), strconv.Itoa(c.ClientPort+offset)))
	}
	if c.Advertise == "" {
		return
	}
	advertised := func(listen string) string {
		_, port, _ := net.SplitHostPort(listen) // checked by validateListeners
		return net.JoinHostPort(strings.Trim(c.Advertise, "[]"), port)
	}
	scheme := "http://"
	if c.TLS.Enabled() {
		scheme = "https://"
	}
	c.Client.Advertise = cmp.Or(c.Client.Advertise, scheme+advertised(c.Client.Listen))
	c.Peer.Advertise = cmp.Or(c.Peer.Advertise, advertised(c.Peer.Listen))
}

func (c *Config) validateListeners() error {
	if err := cmp.Or(checkHost("listen", c.Listen), checkHost("advertise", c.Advertise)); err != nil {
		return err
	}
	used := map[string]string{}
	for _, l := range []struct{ key, address string }{
		{"client.listen", c.Client.Listen}, {"peer.listen", c.Peer.Listen}, {"admin.listen", c.Admin.Listen},
		{"admin.health_listen", c.Admin.HealthListen},
	} {
		if l.address == "" { // only the health port has no default
			continue
		}
		if err := checkAddress(l.key, l.address); err != nil {
			return err
		}
		if other := used[l.address]; other != "" {
			return Errorf("give each listener its own port", "%s and %s are both %s", other, l.key, l.address)
		}
		used[l.address] = l.key
	}
	_, err := parse.URL(c.Client.Advertise)
	if err := cmp.Or(parse.Address(c.Client.Advertise), err); err != nil && c.Client.Advertise != "" {
		return Errorf("example: https://n1.example.com:7480", "client.advertise: %v", err)
	}
	if c.Peer.Advertise == "" {
		return nil
	}
	return checkAddress("peer.advertise", c.Peer.Advertise)
}

func checkHost(flag, host string) error {
	if err := parse.Address(host); err != nil {
		return Errorf("", "--%s %q: %v", flag, host, err)
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err != nil && strings.ContainsAny(host, ":/") {
		return Errorf("set the port with --client-port, or use --client-"+flag+" and --peer-"+flag,
			"--%s %q: must be a host name or IP address without a port", flag, host)
	}
	return nil
}

func checkAddress(key, address string) error {
	if err := parse.Address(address); err != nil {
		return Errorf("", "%s %q: %v", key, address, err)
	}
	_, port, _ := net.SplitHostPort(address) // port is empty on error
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return Errorf("example: 10.0.0.1:7480", "%s %q: must be host:port, with a port between 1 and 65535", key, address)
	}
	return nil
}
