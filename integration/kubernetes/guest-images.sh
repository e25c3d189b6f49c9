#!/bin/bash
# guest-images.sh ROOT imports a guest's images into the root directory of its containerd. An
# emulated CPU would take many minutes to unpack them.
set -euo pipefail
root=$1 cache=$CLADE_KUBERNETES

cat >/run/h5.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
EOF
export CONTAINERD_ADDRESS=/run/h5/containerd.sock
containerd --config /run/h5.toml --address $CONTAINERD_ADDRESS --state /run/h5 --root "$root" &
until ctr version >/dev/null 2>&1; do sleep 0.5; done
ctr -n k8s.io images import "$cache/run/images.tar"
ctr -n k8s.io images list -q | grep -vE 'clade-csi|registrar|busybox|pause' | xargs ctr -n k8s.io images remove --sync
kill $! && wait
