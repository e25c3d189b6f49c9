#!/bin/bash
# prepare.sh CACHE [PATTERN] downloads and builds what the tests that match the pattern need. Nothing
# is installed on the machine, and each step runs again only when its inputs change.
set -euo pipefail
cache=$1 pattern=${2:-.} here=$(cd "$(dirname "$0")" && pwd)
package=$here/../../cmd/clade/package
cd "$cache"

# step NAME INPUTS... runs the function NAME in an empty directory of that name.
step() {
	[ "$(cat "$1.done" 2>/dev/null)" != "${*:2}" ] || return 0
	echo "preparing $cache/$1" >&2
	rm -rf "$1" "$1.done" && mkdir "$1"
	(cd "$1"; "$@")
	echo "${*:2}" >"$1.done"
}

checksum() { cat "$@" | sha256sum | cut -c-16; }

conda() {
	cd .. && rmdir conda
	micromamba create -qy -p "$cache/conda" --override-channels -c conda-forge "$@"
}

debian() {
	apt-get -qq -o APT::Sandbox::User=root download "$@"
	for deb in *.deb; do dpkg -x "$deb" . && rm "$deb"; done
}

# Without optimization, Kubernetes compiles in half the time.
compile() {
	CGO_ENABLED=0 go "$1" -C "$2" -trimpath -buildvcs=false -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' "${@:3}"
}

# module downloads a Go module, and prints its directory.
module() { go -C "$here/tools" mod download "$1" && go -C "$here/tools" list -m -f '{{.Dir}}' "$1"; }

tools() {
	compile build "$here/tools" -o "$PWD/" tool ./agnhost
	cp -r --no-preserve=mode "$(module github.com/kubernetes-csi/external-snapshotter/client/v8)/config/crd" .
}

# These two need newer libraries than the other sidecars, so each is built in its own module.
attacher() { compile build "$(module "$1")" -mod=readonly -o "$PWD/" ./cmd/csi-attacher; }
registrar() { compile build "$(module "$1")" -mod=readonly -o "$PWD/" ./cmd/csi-node-driver-registrar; }

suite() { compile test "$here/tools" -c -vet=off -o "$PWD/suite.test" ./suite; }

# The layer of 'make image'. cluster.sh adds the current program on top of it.
driver() { "$package/csi-image.sh" /bin/false image.tar >/dev/null && tar -xf image.tar layer.tar && rm image.tar; }

step conda kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd
step debian containerd runc containernetworking-plugins busybox-static
step tools "$(checksum "$here"/tools/{go.mod,agnhost/*.go})"
step attacher "github.com/kubernetes-csi/external-attacher/v4@$(sed -n 's/.*csi-attacher://p' "$package/csi/chart/values.yaml")"
step registrar github.com/kubernetes-csi/node-driver-registrar@v1.3.1-0.20261123145223-94d9281501c9
step driver "$(checksum "$package"/{csi-image.sh,csi/Dockerfile})"
if [[ TestMachinesServeAnEncryptedPod =~ $pattern ]]; then
	go run -C "$here" ./guestimage "${cache%/*}/clade-guest" >guest.json
fi
if [[ TestMachinesShutDownTogether =~ $pattern ]]; then
	go run -C "$here" ./guestimage -systemd "${cache%/*}/clade-guest" >systemd-guest.json
	CGO_ENABLED=0 go build -C "$here" -o "$cache/agent" ../guest/agent
fi
rm -rf previous
if [[ TestMachinesUpgradeFromTheLastRelease =~ $pattern ]]; then
	mkdir previous && go run -C "$here" ./previous "$cache/previous"
fi
[[ TestExternalSuite =~ $pattern ]] || exit 0 # the suite takes minutes to compile
step suite "$(checksum "$here"/tools/{go.mod,suite/*.go})"
