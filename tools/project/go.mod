module github.com/holdfast-dev/holdfast/tools/project

go 1.27.0

require (
	go.yaml.in/yaml/v3 v3.0.6
	golang.org/x/tools v0.54.0
)

require (
	golang.org/x/mod v0.44.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
)
