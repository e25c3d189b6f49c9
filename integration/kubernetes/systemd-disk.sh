#!/bin/bash
# systemd-disk.sh DISK turns a Debian guest's root disk into the host h5. Unlike in host.sh, systemd
# runs the kubelet, and pods get cgroups and OOM scores. Run it in a mount namespace of its own.
set -euo pipefail
disk=$1 here=$(cd "$(dirname "$0")" && pwd) cache=$CLADE_KUBERNETES
root=$(mktemp -d -p "$cache/run")
mount -o loop "$disk" "$root"
cd "$root"

tar -C "$cache/debian" -c --exclude busybox . | tar -x --keep-directory-symlink
cp "$cache/conda/bin/kubelet" usr/bin/
cp "$cache/run/h5.conf" etc/kubelet.conf
"$here/guest-images.sh" "$root/var/lib/containerd"

echo h5 >etc/hostname
cat >etc/network/interfaces <<EOF
auto lo eth0
iface lo inet loopback
iface eth0 inet static
	address 10.96.1.5/16
EOF
mkdir -p etc/cni/net.d
cat >etc/cni/net.d/pods.conflist <<EOF
{"cniVersion": "0.4.0", "name": "pods",
  "plugins": [{"type": "bridge", "ipam": {"type": "host-local", "subnet": "10.97.0.0/24"}}]}
EOF
cat >etc/containerd/config.toml <<EOF
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "clade.test/pause:3.10"
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.SystemdCgroup = true
EOF
# Without eviction, it is the kernel that must cope with low memory.
cat >etc/kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
resolvConf: ""
makeIPTablesUtilChains: false
cgroupDriver: systemd
evictionHard: {memory.available: 0%}
EOF
grep ^shutdownGracePeriod "$here/../../docs/start/kubernetes.md" >>etc/kubelet.yaml
cat >etc/systemd/system/kubelet.service <<EOF
[Unit]
After=containerd.service systemd-logind.service
[Service]
ExecStart=kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubelet.conf --node-ip 10.96.1.5 \\
	--root-dir /var/lib/clade-kubelet --housekeeping-interval 1m -v 2
Restart=always
StandardOutput=append:/var/log/kubelet
[Install]
WantedBy=multi-user.target
EOF
systemctl --root=. enable containerd kubelet

# With one CPU, all pods together have the weight 39. On a real machine, they outweigh the services.
printf '[Slice]\nCPUWeight=20\n' >etc/systemd/system/system.slice

# These only cost boot time.
systemctl --root=. mask getty.target timers.target lvm2-monitor.service
sed -i 's/^ExecStart=.*/ExecStart=udevadm trigger -c add -s block/' usr/lib/systemd/system/systemd-udev-trigger.service

cd /
umount "$root"
