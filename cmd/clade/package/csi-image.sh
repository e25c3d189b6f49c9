#!/bin/sh
# csi-image.sh PROGRAM ARCHIVE builds the image of csi/Dockerfile from Debian packages, without a registry or a container engine.
# It needs root and debootstrap. 'ctr images import', 'docker load' and 'podman load' read the archive.
set -e
program=$1 archive=$2
[ "$(id -u)" = 0 ] && command -v debootstrap >/dev/null || {
	echo "building the image needs root and the package debootstrap" >&2
	exit 1
}
here=$(dirname "$0")/csi
version=$(sed -n 's/^appVersion: //p' "$here/chart/Chart.yaml")
packages=$(sed -n 's/^ARG PACKAGES="\(.*\)"/\1/p' "$here/Dockerfile" | tr ' ' ,)
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT

# A mount namespace of its own, so that nothing stays mounted if debootstrap fails.
unshare --mount debootstrap --variant=minbase --include="$packages" bookworm "$work/root" >&2
install -m 755 "$program" "$work/root/usr/bin/clade"
rm -rf "$work"/root/var/cache/apt/* "$work"/root/var/lib/apt/lists/* "$work"/root/usr/share/locale/* "$work"/root/usr/share/man/*
tar -C "$work/root" --numeric-owner --exclude './dev/*' -cf "$work/layer.tar" .

cat >"$work/config.json" <<EOF
{"architecture": "$(chroot "$work/root" dpkg --print-architecture)", "os": "linux",
 "config": {"Entrypoint": ["/usr/bin/clade"], "Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -c-64)"]}}
EOF
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"clade-csi:$version\"], \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
tar -C "$work" -cf "$archive" manifest.json config.json layer.tar
echo "$archive holds the image clade-csi:$version. On each host, run: ctr -n k8s.io images import $(basename "$archive")"
