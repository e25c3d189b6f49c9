#!/bin/bash
# cluster.sh COMMAND... runs a command beside a new Kubernetes cluster that has Clade's chart installed,
# and then removes the cluster. 'cluster.sh bash' gives a shell with kubectl, helm and clade.
# For the option --plain, see plain.sh.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/clade-kubernetes
run=$cache/run logs=$cache/logs

plain=
[ "${1:-}" != --plain ] || { plain=yes && shift; }

fail() { echo "$*" >&2 && exit 1; }
[ $# -gt 0 ] || fail "usage: $0 COMMAND..."
[ "$(id -u)" = 0 ] || fail "the cluster needs root"
for program in micromamba go debootstrap ip openssl unshare; do
	command -v $program >/dev/null || fail "the cluster needs the program $program"
done
[ -x "$here/../../bin/clade" ] || fail "bin/clade is missing. Run: make build"
cgroup=$(findmnt -fnt cgroup2 -o TARGET) || fail "the cluster needs a mounted cgroup2 file system"
cgroup+=/clade-kubernetes-$(sha256sum <<<"$cache" | cut -c-8)
mkdir -p "$cache" && exec 9>"$cache/lock"
flock -n 9 || fail "another cluster is running from $cache"

# Loop devices belong to no namespace. Ours are recognized by the hosts' MACs, which the plugin puts
# into its file names, and by the kubelets' directory. A busy one is freed when its last user exits.
release_loops() {
	local ours
	ours=$(losetup -nO NAME,BACK-FILE | awk '/\/clade-[0-9a-f]+\.026b3873|\/clade-kubelet\// { print $1 }')
	for device in $ours; do
		losetup -d $(losetup -nO NAME,BACK-FILE | awk -v below="${device#/dev}$" '$2 ~ below { print $1 }') "$device" || :
	done
}

# remove also clears what a killed run has left.
remove() {
	release_loops
	if [ -n "${init:-}" ]; then kill -KILL "$init" && wait || :; fi # its death ends every process in the namespace
	release_loops
	for disk in "$run"/h?.?.img; do losetup -nO NAME -j "$disk" | xargs -r losetup -d; done
	[ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -delete
	# The container runtime creates this mount point in /dev, which the hosts share with the machine.
	[ ! -e "$run/no-termination-log" ] || rm -f /dev/termination-log
	rm -rf --one-file-system "$run"
}

remove
"$here/prepare.sh" "$cache" "$(printf '%s\n' "$@" | sed -n 's/^-test.run=//p')"
trap remove EXIT
rm -rf "$logs" && mkdir -p "$run/bin" "$logs"
[ -e /dev/termination-log ] || touch "$run/no-termination-log"
cp "$here/../../bin/clade" "$run/bin/"
"$here/images.sh" "$cache" "$run/bin/clade" >"$run/images.tar"

unset "${!CLADE_@}"
export CLADE_KUBERNETES=$cache CLADE_DIR=$run/n1 KUBECONFIG=$run/admin.conf KUBECACHEDIR=$run/kubectl
export HELM_CACHE_HOME=$run/helm HELM_CONFIG_HOME=$run/helm HELM_DATA_HOME=$run/helm
export PATH=$run/bin:$cache/conda/bin:$cache/debian/usr/bin:$cache/debian/usr/sbin:$PATH no_proxy='*' NO_PROXY='*'
echo "starting the cluster; its logs are in $logs" >&2
# In a session of its own, so that Ctrl-C reaches only this script.
setsid setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child \
	"$here/init.sh" "$cgroup" "$plain" >"$logs/init" 2>&1 </dev/null &
unshare=$!
until init=$(xargs <"/proc/$unshare/task/$unshare/children") && [ -e "$run/ready" ]; do
	kill -0 $unshare || fail "the cluster did not start: $(tail "$logs/init")"
	sleep 0.5
done
nsenter --target "$init" --net --mount --pid --wdns="$PWD" "$@" 9>&-
