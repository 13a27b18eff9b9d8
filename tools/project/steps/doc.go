// Package steps tests tools/make/step.sh.
package steps
