module github.com/holdfast-dev/holdfast/tools/project

go 1.26.0

require go.yaml.in/yaml/v3 v3.0.5
