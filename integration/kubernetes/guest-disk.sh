#!/bin/bash
# guest-disk.sh DISK MODULES builds the root disk of the host h5, which runs host.sh in a QEMU guest.
# The images are imported here, because an emulated CPU would take many minutes to unpack them.
set -euo pipefail
disk=$1 modules=$2 here=$(cd "$(dirname "$0")" && pwd) cache=$CLADE_KUBERNETES
work=$(mktemp -d -p "$cache/run")
cd "$work"

mkdir -p root/cache/run/h5/lib root/cache/logs
tar -C root -xf "$cache/driver/layer.tar"
cp -a "$modules" root/usr/lib/
cp -al "$cache/debian" root/cache/
cp "$cache/conda/bin/kubelet" "$here/host.sh" root/usr/bin/
cp "$cache/run/h5.conf" root/cache/run/

cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
EOF
export CONTAINERD_ADDRESS=/run/h5/containerd.sock
containerd --config containerd.toml --address $CONTAINERD_ADDRESS --state /run/h5 \
	--root "$work/root/cache/run/h5/lib/containerd" &
until ctr version >/dev/null 2>&1; do sleep 0.5; done
ctr -n k8s.io images import "$cache/run/images.tar"
ctr -n k8s.io images list -q | grep -vE 'clade-csi|registrar|busybox|pause' | xargs ctr -n k8s.io images remove --sync
kill $! && wait
touch root/cache/run/h5/imported

mkfs.ext4 -qF -d root "$disk" 3G
rm -r "$work"
