package proc

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestParseStatWithParenthesesInName(t *testing.T) {
	got, err := parseStat([]byte("42 (a) b (c) S 1 1 1 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 8 0 100"))
	if err != nil || got != 2*time.Second {
		t.Errorf("got %v, %v, want 2 s", got, err)
	}
	if _, err := parseStat([]byte("42 (cut) S 1")); err == nil {
		t.Error("want an error for a truncated line")
	}
}

func TestStatusBytes(t *testing.T) {
	got, err := statusBytes([]byte("Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t    1024 kB\n"), "VmRSS:")
	if err != nil || got != 1<<20 {
		t.Errorf("got %d, %v, want 1 MiB", got, err)
	}
}

func TestProcessLifecycle(t *testing.T) {
	p, err := Start(Command{Name: "cat", Path: "cat", Pipes: true, LogFile: t.TempDir() + "/log"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Stdin.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 5)
	if _, err := p.Stdout.Read(buf); err != nil || string(buf) != "hello" {
		t.Errorf("read %q, %v, want hello", buf, err)
	}
	if _, err := p.CPU(); err != nil {
		t.Error(err)
	}
	if rss, peak, err := p.Memory(); err != nil || rss == 0 || peak < rss {
		t.Errorf("RSS %d, peak %d, %v", rss, peak, err)
	}
	p.Stop(time.Minute)
	if !strings.Contains(p.ExitSummary(), "cat exited") {
		t.Errorf("unexpected exit summary: %s", p.ExitSummary())
	}
}

func TestFreePorts(t *testing.T) {
	first, err := FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	if !portsFree(first, 3) {
		t.Errorf("ports starting at %d are in use", first)
	}
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Error("/proc is required to measure resource usage")
	}
}
