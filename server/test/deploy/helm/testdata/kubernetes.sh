#!/usr/bin/env bash
# Usage: kubernetes.sh ASSETS COMMAND...
#
# Starts a single-node Kubernetes cluster with the images (*.tar) and CRDs (*.yaml) in the directory
# ASSETS, and runs a command against it. The components' logs are in /var/log.
set -euo pipefail

grep -q isolate.sh /proc/1/cmdline || { echo "run this script under isolate.sh" >&2; exit 1; }

start() { "$@" > "/var/log/$1.log" 2>&1 & }

await() {
	until "$@" > /var/log/await.log 2>&1; do
		if ((SECONDS > 300)); then
			tail -n 20 /var/log/*.log
			exit 1
		fi
		sleep 1
	done
}

assets=$1
shift
mkdir -p /run/kubernetes/cni
cd /run/kubernetes
export HOME=$PWD KUBECONFIG=$PWD/kubeconfig

openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=kubernetes \
	-addext subjectAltName=IP:192.0.2.1,IP:10.96.0.1,DNS:kubernetes.default.svc 2> /var/log/openssl.log
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens.csv
cat > kubeconfig << EOF
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://192.0.2.1:6443", certificate-authority: api.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
EOF
chmod 600 kubeconfig

# host-local assigns addresses in rotation, so a pod that is recreated has a new one.
cat > cni/pods.conf << EOF
{"cniVersion": "1.0.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}
EOF

cat > containerd.toml << EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
EOF

cat > kubelet.yaml << EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [192.0.2.1]
clusterDomain: cluster.local
failSwapOn: false
oomScoreAdj: 0
evictionHard: {memory.available: "0%"}
volumePluginDir: $PWD/plugins
EOF

# Like a production cluster, this caches answers, including negative ones, for 5 s.
cat > Corefile << EOF
. {
	bind 192.0.2.1
	errors
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG test
	}
	cache 30
}
EOF

start etcd --data-dir /var/lib/etcd
start containerd --config containerd.toml
# Without the taints and the node lifecycle controller, tests can schedule on nodes that have no kubelet.
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 192.0.2.1 \
	--tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
	--service-account-issuer https://kubernetes.default.svc.cluster.local \
	--service-account-key-file api.key --service-account-signing-key-file api.key \
	--service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
	--disable-admission-plugins TaintNodesByCondition --feature-gates PodTopologyLabelsAdmission=true,SizeBasedListCostEstimate=false
await ctr version
for archive in "$assets"/*.tar; do ctr --namespace k8s.io images import "$archive"; done
await kubectl get --raw /readyz

start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api.crt \
	--controllers '*,-node-lifecycle-controller' --flex-volume-plugin-dir plugins
start coredns -conf Corefile
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --kubeconfig kubeconfig --config kubelet.yaml --hostname-override worker --node-ip 192.0.2.1 \
	--node-labels topology.kubernetes.io/zone=zone-a
kubectl create --filename "$assets"
await kubectl wait node/worker --for condition=Ready
start kube-proxy --kubeconfig kubeconfig --hostname-override worker --conntrack-max-per-core 0 --oom-score-adj 0
await kubectl get serviceaccount default
await getent hosts kubernetes.default.svc.cluster.local

cd "$OLDPWD"
exec "$@"
