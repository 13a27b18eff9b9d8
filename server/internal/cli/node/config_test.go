package node

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// nodeConfig returns the configuration of a node that is started with the given flags.
func nodeConfig(args ...string) (serve.Config, error) {
	flags := newServerCommand(&cmdutil.Env{}).Flags()
	if err := flags.Parse(append(args, "--dir", "data")); err != nil {
		return serve.Config{}, err
	}
	_, node, err := loadSettings(flags)
	return node, err
}

func TestBootstrapWaitIsShortOnLoopback(t *testing.T) {
	for hosts, waits := range map[[2]string]bool{
		{"127.0.0.1", ""}: false, {"::", "[::1]"}: false, {"0.0.0.0", "localhost"}: false,
		{"10.0.0.1", ""}: true, {"0.0.0.0", "n1.example"}: true,
	} {
		config, err := nodeConfig("--bootstrap", "--insecure", "--listen", hosts[0], "--advertise", hosts[1])
		if err != nil || config.BootstrapWait == 0 || config.BootstrapWait > time.Second != waits {
			t.Errorf("%v: %v, %v", hosts, config.BootstrapWait, err)
		}
	}
}

func TestListenAcceptsIPv6WithOrWithoutBrackets(t *testing.T) {
	for _, host := range []string{"::1", "[::1]"} {
		config, err := nodeConfig("--listen", host)
		if err != nil || config.ClientAddr != "[::1]:7480" {
			t.Errorf("--listen %s: got %q, %v", host, config.ClientAddr, err)
		}
	}
}

func TestReleaseBuildLacksTestCommands(t *testing.T) {
	if flag := newRedisProxyCommand(nil).Flags().Lookup("allow-test-commands"); flag != nil {
		t.Errorf("got the flag --%s without the build tag testcommands", flag.Name)
	}
}
