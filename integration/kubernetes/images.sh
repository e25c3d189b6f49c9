#!/bin/bash
# images.sh CACHE CLADE prints an archive with all images that the tests use. No registry is involved.
set -euo pipefail
cache=$1 clade=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
architecture=$(dpkg --print-architecture) manifest=

# layer NAME turns the directory root into a layer.
layer() { tar -C root -cf "$1.tar" . && rm -r root && sha256sum <"$1.tar" | cut -c-64 >"$1.sum"; }

# program NAME FILE PATH makes a layer of one program.
program() { install -D "$2" "root/$3" && layer "$1"; }

# image NAME:TAG CONFIG LAYER...
image() {
	local config=${1//[\/:]/-}.json sums= files=
	for name in "${@:3}"; do sums+=",\"sha256:$(cat "$name.sum")\"" files+=",\"$name.tar\""; done
	echo "{\"architecture\": \"$architecture\", \"os\": \"linux\", \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [${sums#,}]},
		\"config\": {\"Env\": [\"PATH=/usr/sbin:/usr/bin:/sbin:/bin\"], $2}}" >"$config"
	manifest+=",{\"Config\": \"$config\", \"RepoTags\": [\"clade.test/$1\"], \"Layers\": [${files#,}]}"
}

ln -s "$cache/driver/layer.tar" debian.tar && sha256sum <debian.tar | cut -c-64 >debian.sum
program clade "$clade" usr/bin/clade
image clade-csi:test '"Entrypoint": ["/usr/bin/clade"]' debian clade
if [ -e "$cache/previous" ]; then
	program previous "$cache/previous/clade" usr/bin/clade
	image clade-csi:previous '"Entrypoint": ["/usr/bin/clade"]' debian previous
fi

for path in "$cache"/{tools,attacher,registrar}/csi-*; do
	name=${path##*/}
	program "$name" "$path" sidecar
	image "$name:test" '"Entrypoint": ["/sidecar"]' "$name"
done

busybox=$(find "$cache/debian" -path '*/bin/busybox')
install -D "$busybox" root/bin/busybox && install -d -m 1777 root/tmp
for applet in $("$busybox" --list); do [ -e "root/bin/$applet" ] || ln -s busybox "root/bin/$applet"; done
layer busybox

# These have the names and tags that the external suite asks for.
image busybox:1.36.1-1 '"Cmd": ["sh"]' busybox
image pause:3.10 '"Entrypoint": ["sh", "-c", "trap exit TERM; sleep inf & wait"]' busybox
image jessie-dnsutils:1.7 '"Cmd": ["sh"]' debian
image nginx:1.14-4 '"Cmd": ["sh"]' debian
program agnhost "$cache/tools/agnhost" agnhost
image agnhost:2.53 '"Entrypoint": ["/agnhost"], "Cmd": ["pause"]' debian agnhost

echo "[${manifest#,}]" >manifest.json
tar -ch ./*.json ./*.tar
