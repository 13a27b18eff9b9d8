// Package test runs the operator against a Kubernetes control plane and real Holdfast nodes.
package test
