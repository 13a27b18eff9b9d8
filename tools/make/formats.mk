# Compatibility with earlier builds. See docs/reference/formats.md.

# Adds a set of fixtures that is named after the current commit.
.PHONY: fixtures
fixtures: build
	@test -z "$$(git status --porcelain)" || { echo "commit your changes first: a set of fixtures is named after its commit" >&2; exit 1; }
	go run ./server/test/cmd/holdfast-fixtures bin/holdfast server/test/formats/testdata/$$(git rev-parse --short=8 HEAD)

# Pins the schema and the rules of a new semantics version. It never replaces a file.
.PHONY: pin-semantics
pin-semantics:
	$(GO_TEST) -count=1 ./server/test/tablefuzz -run TestPinned -pin
