package test

import (
	"testing"
)

func TestInstall(t *testing.T) {
	f := startCluster(t, "")
	if got := f.cluster.Status.AvailableVoters; got != "3/3" {
		t.Errorf("the available voters are %s, want 3/3", got)
	}
}
