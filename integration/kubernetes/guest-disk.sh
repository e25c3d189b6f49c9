#!/bin/bash
# guest-disk.sh DISK MODULES builds the root disk of the host h5, which runs host.sh in a QEMU guest.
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

"$here/guest-images.sh" "$work/root/cache/run/h5/lib/containerd"
touch root/cache/run/h5/imported

mkfs.ext4 -qF -d root "$disk" 3G
rm -r "$work"
