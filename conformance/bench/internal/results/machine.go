package results

import (
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Machine describes where a section was measured.
type Machine struct {
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	MemoryMiB  int64  `json:"memory_mib"`
	Kernel     string `json:"kernel"`
	Filesystem string `json:"filesystem"`
	Go         string `json:"go"`
}

// ThisMachine describes the local machine and the file system that contains dir.
func ThisMachine(dir string) Machine {
	m := Machine{CPU: field("/proc/cpuinfo", "model name"), Cores: runtime.NumCPU(), Filesystem: filesystem(dir),
		Go: strings.TrimPrefix(runtime.Version(), "go")}
	kib, err := strconv.ParseInt(strings.TrimSuffix(field("/proc/meminfo", "MemTotal"), " kB"), 10, 64)
	if err == nil {
		m.MemoryMiB = kib >> 10
	}
	if release, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		// Drop the release suffix, which may identify the host.
		m.Kernel, _, _ = strings.Cut(strings.TrimSpace(string(release)), "-")
	}
	return m
}

// Ticks is system-wide CPU time in clock ticks.
type Ticks struct {
	All    float64
	Idle   float64 // includes I/O wait
	Stolen float64 // taken by the hypervisor for other guests
}

// CPUTicks returns the CPU time since boot, or zero if /proc/stat is unreadable.
func CPUTicks() Ticks {
	var t Ticks
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return t
	}
	first, _, _ := strings.Cut(string(text), "\n")
	const user, idle, iowait, steal = 1, 4, 5, 8 // Later fields (guest time) are already included.
	for i, f := range strings.Fields(first) {
		ticks, err := strconv.ParseFloat(f, 64)
		if err != nil || i < user || i > steal {
			continue
		}
		t.All += ticks
		switch i {
		case idle, iowait:
			t.Idle += ticks
		case steal:
			t.Stolen = ticks
		}
	}
	return t
}

// Since returns t minus before. All is at least 1, so callers can divide by it.
func (t Ticks) Since(before Ticks) Ticks {
	return Ticks{max(t.All-before.All, 1), t.Idle - before.Idle, t.Stolen - before.Stolen}
}

// field returns the value of the first "key : value" line in file.
func field(file, key string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(text)) {
		k, v, found := strings.Cut(line, ":")
		if found && strings.TrimSpace(k) == key {
			return strings.TrimSpace(v)
		}
	}
	return ""
}

// InMemory reports whether dir is on a RAM-backed file system, where fsync is a no-op.
func InMemory(dir string) bool { return filesystem(dir) == "tmpfs" }

func filesystem(dir string) string {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return "unknown"
	}
	kind := int64(s.Type) //nolint:unconvert // its type differs between platforms
	switch kind {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return "tmpfs"
	case unix.EXT4_SUPER_MAGIC:
		return "ext4"
	case unix.XFS_SUPER_MAGIC:
		return "xfs"
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs"
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlayfs"
	}
	return "type 0x" + strconv.FormatInt(kind, 16)
}
