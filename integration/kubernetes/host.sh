#!/bin/bash
# host.sh NAME is the first process of a Kubernetes host. Whatever containerd and the kubelet write
# goes to the host's own directory.
set -eu
name=$1 i=${1#h} cache=$CLADE_KUBERNETES
mkdir -p "$cache/run/$name" && cd "$cache/run/$name"
echo "$name" >/proc/sys/kernel/hostname
for dir in usr etc; do
	mkdir -p $dir $dir.work
	mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$PWD/$dir,workdir=$PWD/$dir.work" /$dir
done
mkdir -p lib "$cache/logs/$name.pods"
mount --bind lib /var/lib
mount --bind "$cache/logs/$name.pods" /var/log
mount -t tmpfs tmpfs /run
umount --lazy /sys && mount -t sysfs sysfs /sys && mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir /sys/fs/cgroup/system && echo 0 >/sys/fs/cgroup/system/cgroup.procs

# The kubelet insists on these settings, which have no namespace. It sees ordinary files instead.
while read -r setting value; do
	echo "$value" >"/run/${setting##*/}" && mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
done <<EOF
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
EOF
mount --make-rshared /

rm -rf /etc/{resolv.conf,hosts,machine-id,cni} && mkdir -p /etc/cni/net.d
echo "nameserver 127.0.0.1" >/etc/resolv.conf
echo "127.0.0.1 localhost $name" >/etc/hosts
printf '%032d\n' "$i" >/etc/machine-id
cat >/etc/cni/net.d/lan.conflist <<EOF
{"cniVersion": "0.4.0", "name": "lan", "plugins": [{"type": "bridge", "bridge": "lan", "ipam": {"type": "host-local",
  "ranges": [[{"subnet": "10.96.0.0/16", "rangeStart": "10.96.1$i.1", "rangeEnd": "10.96.1$i.254"}]]}}]}
EOF
cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "clade.test/pause:3.10"
disable_apparmor = true
disable_cgroup = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
cni.bin_dir = "$cache/debian/usr/lib/cni"
EOF
# The machine's memory and disks are not the kubelet's to manage: it evicts and collects nothing.
cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {CSIVolumeHealth: true}
volumeStatsAggPeriod: 15s
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
resolvConf: ""
makeIPTablesUtilChains: false
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: 20000
cgroupsPerQOS: false
enforceNodeAllocatable: []
localStorageCapacityIsolation: false
evictionHard: {memory.available: 0%, nodefs.available: 0%, nodefs.inodesFree: 0%, imagefs.available: 0%}
imageGCHighThresholdPercent: 100
EOF

containerd --config containerd.toml >>"$cache/logs/$name.containerd" 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.5; done
[ -e imported ] || { ctr -n k8s.io images import ../images.tar && touch imported; }
kubelet --config kubelet.yaml --kubeconfig "../$name.conf" --node-ip "10.96.1.$i" --root-dir /var/lib/clade-kubelet -v 2 &
wait -n
