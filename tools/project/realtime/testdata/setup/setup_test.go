package setup

import (
	"os/exec"
	"testing"
)

func TestMain(m *testing.M) {
	exec.Command("server").Start()
	m.Run()
}

func TestRealSetup(*testing.T) {}
