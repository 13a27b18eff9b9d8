package product_test

import (
	"testing"

	"github.com/holdfast-dev/holdfast/product"
)

func TestRealExportedHelper(*testing.T)   { product.Nap() }
func TestProductIsNotFollowed(*testing.T) { product.Pause() }

func Example_withRealOutput() {
	product.Nap()
	// Output:
}

func Example_thatDoesNotRun() { product.Nap() }
