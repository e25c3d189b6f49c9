#!/bin/bash
# arm64.sh PACKAGE...: on an amd64 machine, runs arm64 builds under qemu-user. A node exchanges its
# disk with an amd64 node, a simulator seed must give the same hash on both, and the packages' short
# tests must pass. The emulator has 4 KiB pages and no native AIO, and does not reorder memory
# accesses as an arm64 processor does.
set -euo pipefail
go=${GO:-go} seed=${SEED:-10000000001}
command -v qemu-aarch64 >/dev/null || { echo "qemu-aarch64 is missing: apt-get install qemu-user" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each node reads what the previous one wrote, overwrites it, and is killed before a checkpoint.
exchange_disk() {
	local nqn=nqn.2026-01.com.example:host emulator node
	local target=(db --nvme 127.0.0.1 --nqn "$nqn")
	export CLADE_DIR=$PWD/node
	ip link set lo up
	fallocate --length 256M disk
	./clade-amd64 init --san none --nvme 127.0.0.1:4420 --advertise 127.0.0.1:7770 --disk disk </dev/null
	for arch in amd64 arm64 amd64; do
		emulator=$([ $arch = amd64 ] || echo qemu-aarch64)
		$emulator ./clade-$arch serve --worker & # a guardian could not start an emulated worker
		node=$!
		timeout 300 sh -c 'until ./clade-amd64 status >/dev/null 2>&1; do sleep 1; done'
		if [ -f written ]; then
			./clade-amd64 initiator read "${target[@]}" | cmp - written
			./clade-amd64 snapshot create db "on-$arch"
		else
			./clade-amd64 volume create db --size 16MiB --thin
			./clade-amd64 host add host --nqn "$nqn" --no-auth --from 127.0.0.1
			./clade-amd64 volume attach db host --nvme
		fi
		head --bytes 16M /dev/urandom >written
		./clade-amd64 initiator write "${target[@]}" --input written
		kill -KILL $node
		wait $node || true
	done
	qemu-aarch64 ./clade-arm64 check disk
}

for arch in amd64 arm64; do
	GOARCH=$arch "$go" build -o "$work/clade-$arch" ./cmd/clade
done
# The namespaces keep the node's ports private, and end it if a step fails.
unshare --map-root-user --net --pid --kill-child --mount-proc --wd "$work" \
	bash -euo pipefail -c "$(declare -f exchange_disk); exchange_disk" >"$work/log" 2>&1 || { cat "$work/log"; exit 1; }
echo "ok: amd64 and arm64 nodes read each other's disk"

simulate() { # GO-TEST-FLAG...
	"$go" test -vet=off -timeout 0 "$@" ./integration/sim -run 'TestSeed$' -v -seed "$seed" >"$work/log" ||
		{ tail -n 40 "$work/log" >&2; return 1; }
	grep -oE 'hash [0-9a-f]{16}' "$work/log"
}
native=$(simulate)
emulated=$(GOARCH=arm64 simulate -exec qemu-aarch64)
[ "$native" = "$emulated" ] || { echo "seed $seed has $native on amd64, but $emulated on arm64"; exit 1; }
echo "ok: seed $seed has $native on both"

GOARCH=arm64 "$go" test -vet=off -short -timeout 90m -exec qemu-aarch64 "$@"
