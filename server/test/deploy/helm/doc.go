// Package helm tests the Helm chart and the operator in a temporary Kubernetes cluster with a real control
// plane, kubelet, containerd, kube-proxy and CoreDNS. Run it with `make helm-test operator-test`, which
// requires Linux and root.
package helm
