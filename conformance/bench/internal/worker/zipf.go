package worker

import (
	"math/rand/v2"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
)

// zipfDraws is the length of the sequence of names that a process repeats.
const zipfDraws = 1 << 12

// zipfNames returns a seeded sequence of the names of process r.size. Key k, counted from 0, belongs to process
// k mod catalog.Fleet and has the weight 1/(k+1). rand.Zipf supports neither a subset of keys nor the exponent 1.
func (r request) zipfNames() []string {
	var keys []string
	var bounds []float64
	var total float64
	for k := r.size; k < catalog.ZipfKeys; k += catalog.Fleet {
		total += 1 / float64(k+1)
		keys, bounds = append(keys, r.child(k)), append(bounds, total)
	}
	random, names := rand.New(rand.NewPCG(uint64(r.size), 0)), make([]string, zipfDraws)
	for i := range names {
		k, _ := slices.BinarySearch(bounds, random.Float64()*total)
		names[i] = keys[k]
	}
	return names
}
