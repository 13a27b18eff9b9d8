module github.com/holdfast-dev/holdfast/server/deploy/helm

go 1.27.0
