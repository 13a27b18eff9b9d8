// Package jitter is the source of the randomness that spreads the client's requests over time and nodes.
package jitter

import "math/rand/v2"

// Fraction returns a number in [0, 1). A test may replace it before it creates a client.
var Fraction = rand.Float64

// Below returns a number in [0, limit).
func Below[T ~int | ~int64](limit T) T { return T(Fraction() * float64(limit)) }
