package results

import (
	"math"
	"path/filepath"
	"testing"
)

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.1234: "0.123", 1.234: "1.23", 12.34: "12.3", 123.4: "123", 1234: "1,234", 1234567.8: "1,234,568",
		-1234: "-1,234",
	} {
		if got := Number(v); got != want {
			t.Errorf("Number(%v) = %s, want %s", v, got, want)
		}
	}
}

func TestMedianAndSpread(t *testing.T) {
	if m := Median(3, 1, 2); m != 2 {
		t.Errorf("median = %v, want 2", m)
	}
	if m := Median(4, 1, 2, 3); m != 2.5 {
		t.Errorf("median = %v, want 2.5", m)
	}
	if s := Spread(9, 10, 11); math.Abs(s-0.2) > 1e-9 {
		t.Errorf("spread = %v, want 0.2", s)
	}
	if Median() != 0 || Spread() != 0 {
		t.Error("want 0 for empty input")
	}
}

func TestAddRecordsNonFiniteValueAsMissing(t *testing.T) {
	r := &Run{Kind: "bench"}
	r.Add(Measurement{Name: "a ratio", Value: math.Inf(1)}, Measurement{Name: "another", Value: 2})
	if got := r.Missing(); got != 1 {
		t.Errorf("Missing() = %d, want 1", got)
	}
	file := filepath.Join(t.TempDir(), "new", "run.json")
	if err := r.Write(file); err != nil {
		t.Fatal(err)
	}
	loaded, err := Read(file)
	if err != nil || len(loaded.Measurements) != 2 || loaded.Measurements[0].Error == "" {
		t.Errorf("read %+v, %v", loaded, err)
	}
}

func TestThisMachine(t *testing.T) {
	m := ThisMachine(t.TempDir())
	if m.Cores == 0 || m.MemoryMiB == 0 || m.Kernel == "" || m.Filesystem == "" || m.Go == "" {
		t.Errorf("%+v", m)
	}
}
