#!/bin/bash
# The first process in the cluster's namespaces. It starts the networks, three Clade nodes, the
# control plane and two hosts, and installs the chart as the manual does. For plain.sh, it starts
# more hosts instead of the nodes and the chart.
set -eux
cgroup=$1 plain=$2 here=$(dirname "$0") cache=$CLADE_KUBERNETES
logs=$cache/logs api=10.96.0.1
cd "$cache/run"

nodes="n1 n2 n3" hosts="h1 h2"
if [ "$plain" ]; then
	nodes= hosts="h1 h2 h3 h4"
	touch plain h4.off
	for disk in h{1..4}.{a,b}; do
		truncate -s 2G $disk.img
		ln -s "$(losetup --find --show $disk.img)" $disk
	done
fi

await() {
	local end=$((SECONDS + 600))
	until "$@"; do [ $SECONDS -lt $end ] && sleep 1 || exit 1; done
}

# Nodes, hosts and pods share one flat network. The API server has the first service address, so
# no proxy is needed.
mount -t tmpfs tmpfs /run
ip netns attach switches $$ # QEMU guests find the bridges under this name
ip link set lo up
ip link add lan address 02:6b:38:73:ff:01 up type bridge && ip address add $api/16 dev lan
ip link add san mtu 9000 up type bridge
for machine in $nodes $hosts; do
	i=${machine#?} subnet=$([[ $machine = h? ]] && echo 1 || echo 2)
	ip netns add $machine
	ip link add lan-$machine master lan up type veth peer name eth0 netns $machine
	ip link add san-$machine master san mtu 9000 up type veth \
		peer name eth1 mtu 9000 address 02:6b:38:73:0$subnet:0$i netns $machine
	ip -n $machine -batch - <<-EOF
		link set lo up
		link set eth1 up
		link add lan address 02:6b:38:73:1$subnet:0$i up type bridge
		link set eth0 master lan up
		address add 10.96.$subnet.$i/16 dev lan
	EOF
done

(umask 077 && head -c 32 /dev/urandom | base64 >join.secret)
for i in ${nodes//n/}; do
	truncate -s 16G n$i.disk
	role=$([ $i = 1 ] && echo init --shelf 7 || echo join 10.96.2.1:7770)
	while :; do # like systemd, this restarts a node that a test has killed
		nsenter --net=/run/netns/n$i clade $role --serve --dir "$PWD/n$i" --node n$i --machine n$i --san eth1 \
			--secret-file "$PWD/join.secret" \
			--advertise 10.96.2.$i:7770 --admin-https 10.96.2.$i:7772 --disk "$PWD/n$i.disk" || sleep 10
	done >"$logs/n$i" 2>&1 &
	await clade node list --dir n$i
done

openssl ecparam -name prime256v1 -genkey -noout -out api.key
openssl req -x509 -key api.key -out api.crt -days 7 -subj /CN=api -addext subjectAltName=IP:$api
account() { # FILE USER GROUP
	local token=$(openssl rand -hex 16) config="kubectl --kubeconfig $1.conf config"
	echo "$token,$2,$1,$3" >>tokens.csv
	$config set-cluster test --server https://$api --certificate-authority api.crt --embed-certs
	$config set-credentials test --token "$token"
	$config set-context test --cluster test --user test && $config use-context test
}
account admin admin system:masters
for host in $hosts h5; do account $host system:node:$host system:nodes; done # h5: see guest-disk.sh

etcd --data-dir /run/etcd >"$logs/etcd" 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $api --advertise-address $api --secure-port 443 \
	--tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode Node,RBAC \
	--service-account-issuer https://$api --service-account-key-file api.key --service-account-signing-key-file api.key \
	--service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP --allow-privileged \
	>"$logs/kube-apiserver" 2>&1 &
await kubectl get --raw /readyz
kube-controller-manager --kubeconfig admin.conf --leader-elect=false --secure-port 0 --root-ca-file api.crt \
	--use-service-account-credentials --service-account-private-key-file api.key --flex-volume-plugin-dir flex \
	>"$logs/kube-controller-manager" 2>&1 &
kube-scheduler --kubeconfig admin.conf --leader-elect=false --secure-port 0 >"$logs/kube-scheduler" 2>&1 &

# A host boots again when its first process is killed, which is how tests reboot it. It stays
# powered off while its file NAME.off exists.
for host in $hosts; do
	for ((boot = 1; ; boot++)); do
		while [ -e $host.off ]; do sleep 2; done 2>/dev/null
		mkdir -p "$cgroup/$host.$boot"
		(
			echo 0 >"$cgroup/$host.$boot/cgroup.procs" && echo $BASHPID >$host.pid
			exec nsenter --net=/run/netns/$host unshare --mount --pid --uts --ipc --cgroup --mount-proc --kill-child \
				"$here/host.sh" $host
		) || sleep 3
	done >"$logs/$host" 2>&1 &
done

for crd in "$cache"/tools/crd/{,group}snapshot.*.yaml; do kubectl create -f "$crd"; done
"$cache/tools/snapshot-controller" --kubeconfig admin.conf --feature-gates CSIVolumeGroupSnapshot=true \
	>"$logs/snapshot-controller" 2>&1 &
await kubectl wait --for condition=Ready node/h1 node/h2 ${plain:+node/h3}
[ -z "$plain" ] || { touch ready && wait; }

clade token create csi --role admin >token
kubectl create namespace clade-csi
kubectl label namespace clade-csi pod-security.kubernetes.io/enforce=privileged
kubectl -n clade-csi create secret generic clade --from-file=token
helm install clade-csi "$here/../../cmd/clade/package/csi/chart" -n clade-csi --wait --timeout 10m \
	-f "$here/stand-ins.yaml" -f "$here/values.yaml"

touch ready
wait
