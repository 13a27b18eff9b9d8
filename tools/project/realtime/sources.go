package main

import (
	"slices"
	"strings"
)

// sources lists, by import path, the functions and types that make a test a real-time test.
var sources = map[string][]string{
	"time":    {"After", "AfterFunc", "NewTicker", "NewTimer", "Since", "Sleep", "Tick", "Until"},
	"context": {"WithDeadline", "WithDeadlineCause", "WithTimeout", "WithTimeoutCause"},
	"testing": {"Benchmark"},

	"net": {"Dial", "DialTCP", "DialTimeout", "DialUDP", "DialUnix", "Dialer",
		"Listen", "ListenConfig", "ListenPacket", "ListenTCP", "ListenUDP", "ListenUnix"},
	"crypto/tls":        {"Dial", "DialWithDialer", "Dialer", "Listen"},
	"net/http":          {"Get", "Head", "ListenAndServe", "ListenAndServeTLS", "Post", "PostForm"},
	"net/http/httptest": {"NewServer", "NewTLSServer", "NewUnstartedServer"},

	"os":      {"StartProcess"},
	"os/exec": {"Command", "CommandContext"},
	"github.com/rogpeppe/go-internal/testscript": {"Run", "RunT"},

	"runtime":       {"GC"},
	"runtime/debug": {"FreeOSMemory"},

	// The analysis does not look into the product. These functions open its sockets, start its servers or set short deadlines.
	repository + "sdk-go/internal/dial":                 {"Within"},
	repository + "server/internal/redisproxy":           {"Server.Serve"},
	repository + "server/internal/redisproxy/script":    {"Script.Run"},
	repository + "server/internal/replication/peerport": {"Listen"},
	repository + "server/internal/replication/raftnode": {"Open"},
	repository + "server/internal/serve":                {"Start"},
}

// deadlineMethods are matched by name, because the types of other modules are unknown.
var deadlineMethods = []string{"SetDeadline", "SetReadDeadline", "SetWriteDeadline"}

// hangLimit is the package whose use of real time is allowed.
const hangLimit = "server/internal/hang"

// harnesses are the directories that support tests without importing the testing package.
var harnesses = []string{
	"conformance/internal", "server/internal/dev/devcluster", "server/internal/dev/ports", "server/internal/poll", "server/test",
}

// isSupport reports whether the analysis follows references into the package in dir.
func isSupport(dir string, imports []string) bool {
	isHarness := slices.ContainsFunc(harnesses, func(parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") })
	return dir != hangLimit && (isHarness || slices.Contains(imports, "testing"))
}
