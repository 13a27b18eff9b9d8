package script

import (
	"errors"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

var errCommand = errors.New("the command failed")

func run(source string) (any, error) {
	s, err := Compile(source)
	if err != nil {
		return nil, err
	}
	return s.Run([]string{"k"}, []string{"1500", strings.Repeat("x", maxStringBytes)}, func(args []string) (any, error) {
		if args[0] == "fail" {
			return nil, errCommand
		}
		return []any{strings.Join(args, " "), nil, int64(7), wire.OK}, nil
	})
}

func TestResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for source, want := range map[string]any{
			``:                                   nil,
			`return false`:                       nil,
			`return true`:                        int64(1),
			`return 3.9`:                         int64(3),
			`return {1, "a", {false}, nil, 5}`:   []any{int64(1), "a", []any{nil}},
			`return redis.status_reply("OK")`:    wire.OK,
			`return redis.error_reply("BUSY x")`: wire.Error("BUSY x"),
			`return KEYS[1]:upper() .. 1 .. "z"`: "K1z",
			`return redis.REDIS_VERSION`:         nil,

			`return redis.call("pexpire", KEYS[1], ARGV[1] + 86400000)`:                           []any{"pexpire k 86401500", nil, int64(7), wire.OK},
			`local function f(s) s = s .. "b"; return s .. select(1, "c", "d") end return f("a")`: "abc",
		} {
			if got, err := run(source); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %#v, %v; want %#v", source, got, err, want)
			}
		}
	})
}

// The results are those of Redis 7.0.
func TestDialectOfRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for source, want := range map[string]any{
			`return {tonumber("1e3"), tonumber(" 0x1F "), tonumber("010"), tonumber("0x.8") * 2}`: []any{int64(1000), int64(31), int64(10), int64(1)},
			`return {tonumber("ff", 16), tonumber(11, 2), tonumber("1.5", 10) * 2}`:               []any{int64(255), int64(3), int64(3)},
			`return tonumber("0b1") or tonumber("1_0") or tonumber("") or tonumber(false)`:        nil,
			`return {"010" + 0, 20 - "010", "010" * "010", "010" / 2}`:                            []any{int64(10), int64(10), int64(100), int64(5)},
			`return {"010" % -3, "010" ^ 2, -"010", 010}`:                                         []any{int64(-2), int64(100), int64(-10), int64(10)},
			`return {math.max("010", 9), ("abcdefghijkl"):sub("010")}`:                            []any{int64(10), "jkl"},

			`return redis.error_reply("boom")`:   wire.Error("ERR boom"),
			`return redis.error_reply("-X y")`:   wire.Error("X y"),
			"#!lua\nreturn 1":                    int64(1),
			"#!lua flags=allow-oom\nreturn 0x10": int64(16),
		} {
			if got, err := run(source); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %#v, %v; want %#v", source, got, err, want)
			}
		}
		for source, want := range map[string]string{
			`return "0b1" + 0`:        "cannot use a string value as a number",
			`return "1" + {}`:         "cannot use a table value as a number",
			"#!js\nreturn 1":          "starts with #!lua",
			"#!lua flags=x\nreturn 1": "unknown shebang flag x",
			"#!lua name=a\nreturn 1":  "unknown shebang option name=a",
			"#!lua\nerror('x')":       "script:2: x",
		} {
			if got, err := run(source); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %#v, %v; want an error with %q", source, got, err, want)
			}
		}
	})
}

func TestFailedCommandEndsScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got, err := run(`redis.pcall("fail") return 0`); !errors.Is(err, errCommand) {
			t.Errorf("got %v, %v; want the command's error", got, err)
		}
	})
}

func TestRunsShareNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := run(`string.upper = nil; redis.call = nil; tonumber = nil; leaked = 1`); err != nil {
			t.Fatal(err)
		}
		if got, err := run(`redis.call("x") return ("a"):upper() .. tonumber("1")`); got != "A1" {
			t.Errorf("got %v, %v; want A1", got, err)
		}
		if got, err := run(`return leaked`); err == nil {
			t.Errorf("got %v; want an error", got)
		}
	})
}

// The proxy caches 128 scripts for each principal.
func TestCompiledScriptsAreSmall(t *testing.T) {
	for _, statement := range []string{"a=function()end ", "function a()end ", "local function a()end ", "a()", "a=a..a..a..a..a "} {
		for _, count := range []int{16, 150, maxSourceBytes / len(statement)} {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			s, err := Compile(strings.Repeat(statement, count))
			runtime.GC()
			runtime.ReadMemStats(&after)
			runtime.KeepAlive(s)
			if kept := int64(after.HeapAlloc) - int64(before.HeapAlloc); kept > 1<<20 || count == 16 && err != nil {
				t.Errorf("%d times %q: got %d KiB, %v; want at most 1 MiB", count, statement, kept>>10, err)
			}
		}
	}
}

func TestSandbox(t *testing.T) {
	const instructions = "exceeded 10000 instructions"
	cases := map[string]string{
		`while true do end`:                                                  instructions,
		`::again:: goto again`:                                               instructions,
		`local function f() return f() end f()`:                              instructions,
		`local function f() return 1 + f() end f()`:                          "stack overflow",
		`local s = "x" while true do s = s .. s end`:                         "the limit is 4096",
		`local t = {f = function(s) return {[s .. s] = 1} end} t.f(ARGV[2])`: "the limit is 4096",
		`return table.concat({ARGV[2], ARGV[2]})`:                            "the limit is 4096",
		`return table.concat({}, "x", 1, 2e9) .. {}`:                         "script failed",
		`return unpack({}, 1, 2e9)`:                                          "overflow",
		`local t = {} for i = 1, 1e9 do t[i] = {[6e7] = 1} end`:              instructions,
		`local t = {} for i = 1, 1e9 do t[i] = {[256] = 1} end`:              instructions,
		`local t = {} for i = 1, 1e9 do t[i] = ARGV[2]:upper() end`:          instructions,
		`for i = 1, 1e9 do table.insert({}, 6e7, 1) end`:                     instructions,
		`local t = {} t[1] = t return t`:                                     "exceeds 256 values",
		`local t = {} for i = 1, 9 do t[i] = {ok = ARGV[2]} end return t`:    "32768 bytes",
		`return ("x"):rep(1e9)`:                                              "string.rep is not available",
		`return string.find("a", "a")`:                                       "string.find is not available",
		`return (`:                                                           "cannot compile",
		`return ` + strings.Repeat("1+", 500) + "1":                          "200 levels",
		strings.Repeat(" ", maxSourceBytes+1):                                "the limit is 16384",
	}
	for name := range strings.FieldsSeq("_G os io debug package require load loadstring loadfile dofile coroutine channel print " +
		"pcall xpcall setmetatable getmetatable getfenv setfenv rawset collectgarbage newproxy") {
		cases["return "+name] = name + " is not available"
	}
	for source, want := range cases {
		synctest.Test(t, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got, err := run(source)
			runtime.ReadMemStats(&after)
			if _, isReply := errors.AsType[wire.Error](err); !isReply || !strings.Contains(err.Error(), want) {
				t.Errorf("%.40s: got %.100v, %v; want an error with %q", source, got, err, want)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 64<<20 {
				t.Errorf("%.40s: allocated %d MiB", source, allocated>>20)
			}
		})
	}
}
