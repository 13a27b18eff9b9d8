package checker

import (
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

var modeNames = map[v1.Mode]string{v1.Mode_MODE_EXCLUSIVE: "X", v1.Mode_MODE_SHARED: "S",
	v1.Mode_MODE_INTENTION_SHARED: "IS", v1.Mode_MODE_INTENTION_EXCLUSIVE: "IX",
	v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE: "SIX", v1.Mode_MODE_UNSPECIFIED: "X"}

// ModeName returns the abbreviation of a mode, such as "X" or "IS".
func ModeName(m v1.Mode) string { return modeNames[m] }

// compatible lists the pairs of modes in which two owners may hold the same name (HF-3.1).
var compatible = map[[2]string]bool{
	{"IS", "IS"}: true, {"IS", "IX"}: true, {"IS", "S"}: true, {"IS", "SIX"}: true,
	{"IX", "IS"}: true, {"IX", "IX"}: true, {"S", "IS"}: true, {"S", "S"}: true, {"SIX", "IS"}: true,
}

// Expand returns the given claims plus those that they imply on ancestors (HF-3.3).
func Expand(claims map[string]string) map[string]string {
	all := map[string]string{}
	put := func(name, mode string) {
		if existing, ok := all[name]; ok {
			mode = join(existing, mode)
		}
		all[name] = mode
	}
	for name, mode := range claims {
		put(name, mode)
		implied := "IX"
		if mode == "S" || mode == "IS" {
			implied = "IS"
		}
		for i := strings.LastIndexByte(name, '/'); i >= 0; i = strings.LastIndexByte(name[:i], '/') {
			put(name[:i], implied)
		}
	}
	return all
}

// join returns the weakest mode that covers both a and b (HF-3.2).
func join(a, b string) string {
	rank := map[string]int{"IS": 0, "IX": 1, "S": 1, "SIX": 2, "X": 3}
	switch {
	case a == b:
		return a
	case rank[a] == 1 && rank[b] == 1:
		return "SIX"
	case rank[a] > rank[b]:
		return a
	}
	return b
}
