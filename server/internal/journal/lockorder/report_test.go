package lockorder

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var start = time.Unix(1_800_000_000, 0)

func everything(string) bool { return true }

func entry(orders []lockcmd.LockOrder) *journal.Entry {
	return &journal.Entry{Appended: start, Effects: lockcmd.Effects{Orders: orders}}
}

// orders parses pairs such as "a>b b?>a", in which a question mark makes a claim shared.
func orders(namespace, pairs string) (all []lockcmd.LockOrder) {
	claim := func(s string) lockcmd.Claim {
		if name, shared := strings.CutSuffix(s, "?"); shared {
			return lockcmd.Claim{Name: name, Mode: lockcmd.S}
		}
		return lockcmd.Claim{Name: s, Mode: lockcmd.X}
	}
	for pair := range strings.FieldsSeq(pairs) {
		held, requested, _ := strings.Cut(pair, ">")
		all = append(all, lockcmd.LockOrder{Namespace: namespace, Held: claim(held), Requested: claim(requested)})
	}
	return all
}

func cycles(r Report) (text string) {
	for _, cycle := range r.Inversions {
		var classes []string
		for _, d := range cycle {
			classes = append(classes, d.HeldClass)
		}
		text += fmt.Sprint(classes)
	}
	return text
}

// HF-29.3
func TestReportFindsInversions(t *testing.T) {
	for pairs, want := range map[string]string{
		"a>b b>c a>c":                    "",
		"a>b b>a a>b":                    "[a b]",
		"a>b b>c c>a x>y y>x":            "[a b c][x y]",
		"a/1>b/f3/x b/7/x>a/2":           "[a/* b/*/x]",
		"order-1>user:f4 user:5>order-2": "[order-* user:*]",
		"s3>db db>ec2 s3>ec2":            "",
		"aws/s3>db db>aws/ec2":           "",
		"s3-logs>db db>s3-data":          "",
		"db>shard1 shard22>db":           "[db shard*]",
		"a>b/x7k2 b/q9z1>a":              "[a b/*]",
		"a>b? b?>a":                      "",
		"a?>b b?>a":                      "[a b]",
		"n/1>n/2 n/9>n/10":               "", // sorted as numbers
		"n/1>n/2 n/10>n/9":               "", // sorted as strings
		"n/1>n/2 n/4>n/3":                "[n/* n/*]",
		"n/1>n/2 n/3>n/3":                "",
	} {
		var r Recorder
		r.Applied(entry(orders("ns", pairs)))
		r.Applied(entry(orders("other", "c>a")))
		if got := cycles(r.Report(start, "ns", everything)); got != want {
			t.Errorf("%s: got %q, want %q", pairs, got, want)
		}
	}
}

// HF-29.4: a class can combine the names of several tenants.
func TestReportNeedsAccessToWholeClass(t *testing.T) {
	var r Recorder
	r.Applied(entry(orders("ns", "t/1/a>t/1/b t/1/b>t/1/a t/x>secret secret>t/x")))
	for prefix, want := range map[string]string{"t/1": "", "t": "[t/*/a t/*/b]"} {
		if got := cycles(r.Report(start, "ns", func(name string) bool { return lockname.InSubtree(name, prefix) })); got != want {
			t.Errorf("a reader of %s got %q, want %q", prefix, got, want)
		}
	}
}

// HF-29.4
func TestRecorderKeepsRecentDependencies(t *testing.T) {
	var r Recorder
	r.Applied(entry(orders("quiet", "a>b b>a")))
	for i := range 5 * minDependencies {
		r.Applied(entry(orders("busy", fmt.Sprintf("a>b b>a a>%c", '一'+i))))
	}
	if all, _ := r.snapshot("busy"); len(all) > 2*minDependencies {
		t.Errorf("kept %d dependencies, want at most %d", len(all), 2*minDependencies)
	}
	for namespace, incomplete := range map[string]bool{"quiet": false, "busy": true} {
		if got := r.Report(start, namespace, everything); cycles(got) != "[a b]" || got.Incomplete != incomplete {
			t.Errorf("%s: got %q with Incomplete=%v, want [a b] and %v", namespace, cycles(got), got.Incomplete, incomplete)
		}
	}
	if got := cycles(r.Report(start.Add(retention+1), "quiet", everything)); got != "" {
		t.Errorf("got %q after a day, want nothing", got)
	}
	known := orders("busy", "orders/1>stock/2")
	again := entry(known)
	if n := testing.AllocsPerRun(10, func() { r.Applied(again) }); n != 0 {
		t.Errorf("a known dependency allocates %v times", n)
	}
}
