package script

import (
	"errors"
	"fmt"
	"strings"
)

// cutShebang removes a first line such as "#!lua flags=no-writes", but not its line break.
func cutShebang(source string) (code string, readOnly bool, err error) {
	if !strings.HasPrefix(source, "#!") {
		return source, false, nil
	}
	line, code, ok := strings.Cut(source, "\n")
	words := strings.Fields(line)
	if !ok || words[0] != "#!lua" {
		return "", false, errors.New("a shebang must be a line that starts with #!lua")
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return "", false, fmt.Errorf("unknown shebang option %s", option)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				readOnly = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": // mean nothing to the proxy
			default:
				return "", false, fmt.Errorf("unknown shebang flag %s", flag)
			}
		}
	}
	return "\n" + code, readOnly, nil
}
