module github.com/holdfast-dev/holdfast/tools/benchstat

go 1.27.0

tool golang.org/x/perf/cmd/benchstat

require (
	github.com/aclements/go-moremath v0.0.0-20210112150236-f10218a38794 // indirect
	golang.org/x/perf v0.0.0-20260929162123-406019bb8b68 // indirect
)
