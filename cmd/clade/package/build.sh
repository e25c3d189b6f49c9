#!/usr/bin/env bash
# Builds the packages and tarballs of this checkout's version into a directory: build.sh OUT ARCH..., or build.sh OUT all
# The same commit gives the same bits with the same Go.
set -euo pipefail
out=$(mkdir -p "$1" && cd "$1" && pwd)
shift
clients=() # systems that have no nodes: the program talks to some there, and to volumes
[ "${*:-all}" != all ] || { set -- amd64 arm64; clients=(darwin/arm64 darwin/amd64 freebsd/amd64 openbsd/amd64); }
here=$(cd "$(dirname "$0")" && pwd)
cd "$here/../../.."
GO=${GO:-go}
nfpm() { GOFLAGS=-mod=mod $GO run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1 "$@"; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# All times in the packages are the commit's.
epoch=$(git log -1 --format=%ct 2>/dev/null || echo 0)
export SOURCE_DATE_EPOCH=$epoch TZ=UTC LC_ALL=C

say() { echo "build.sh: $*" >&2; }

build() { CGO_ENABLED=0 GOOS=${3:-linux} GOARCH=$1 $GO build -trimpath -ldflags '-s -w' -o "$2" ./cmd/clade; }

# What the program itself writes: man pages, completions, the commented configuration.
say "what the manual and the shells need"
build "$($GO env GOHOSTARCH)" "$work/clade"
"$work/clade" generate "$work/generated"
VERSION=$("$work/clade" --version | sed 's,^clade \([^+ ]*\).*,\1,')

licences() { # of what is linked into the binary, as their terms ask
	$GO version -m "$1" | awk '$1 == "dep" {print $2 "@" $3}' | while read -r module; do
		dir=$($GO mod download -json "$module" | sed -n 's/^\t"Dir": "\(.*\)",\{0,1\}$/\1/p')
		for f in "$dir"/LICENSE* "$dir"/COPYING* "$dir"/NOTICE*; do
			[ ! -f "$f" ] || { printf '\n==== %s: %s\n\n' "$module" "$(basename "$f")"; cat "$f"; }
		done
	done
}

for arch; do
	say "deb, rpm and tarball for linux/$arch"
	stage=$work/$arch usr=$work/$arch/usr doc=$work/$arch/usr/share/doc/clade
	debian=$stage/debian other=$stage/other # what only Debian has, and what it has in another place
	mkdir -p "$usr/bin" "$usr/lib/systemd/system" "$doc/examples" "$usr/share/man/man1" "$debian/share/lintian/overrides" "$debian/share/doc/clade"
	build "$arch" "$usr/bin/clade"
	cp "$here"/clade{,@,-backup-agent,-site-on}.service "$here"/clade-{backup@,smart}.{service,timer} "$usr/lib/systemd/system/"
	cp "$here/needrestart.conf" "$stage/"
	cp "$here/lintian-overrides" "$debian/share/lintian/overrides/clade"
	cp "$work"/generated/man/*.1 "$usr/share/man/man1/"
	gzip -9n "$usr"/share/man/man1/*.1
	install -D "$work/generated/clade.bash" "$usr/share/bash-completion/completions/clade"
	install -D "$work/generated/_clade" "$debian/share/zsh/vendor-completions/_clade"
	install -D "$work/generated/_clade" "$other/share/zsh/site-functions/_clade"
	install -D "$work/generated/clade.fish" "$usr/share/fish/vendor_completions.d/clade.fish"
	cp "$work/generated/config.toml" "$doc/examples/"
	cp -r "$here/ansible" "$here/monitoring" "$here/csi" "$doc/examples/"
	"$here/manual.sh" "$doc"
	{ sed "s/@VERSION@/$VERSION/; s/@DATE@/$(date -u -R -d "@$epoch")/" "$here/changelog" | gzip -9n; } >"$debian/share/doc/clade/changelog.Debian.gz"
	cp "$here/copyright" "$doc/"
	licences "$usr/bin/clade" | gzip -9n >"$doc/licences-of-modules.gz"
	find "$stage" -type d -exec chmod 755 {} +
	find "$stage" -type f -exec chmod 644 {} +
	chmod 755 "$usr/bin/clade"
	install -d -m 755 "$usr/sbin" "$usr/share/clade"
	install -m 755 "$here"/{fence_clade_check,clade-backup,clade-smart,libvirt-hook,check-luns} "$usr/share/clade/"
	install -m 644 "$here"/{lio.conf,61-clade-gateway.rules} "$usr/share/clade/"
	ln -s ../bin/clade "$usr/sbin/fence_clade" # Pacemaker looks for its agents there
	ln -s clade-fence.1.gz "$usr/share/man/man1/fence_clade.1.gz"
	find "$stage" -exec touch -hd "@$epoch" {} +

	sed "s,@VERSION@,$VERSION,; s,@ARCH@,$arch,; s,@STAGE@,$stage," "$here/nfpm.yaml" >"$work/nfpm.yaml"
	for kind in deb rpm; do
		(cd "$here" && nfpm package --config "$work/nfpm.yaml" --packager $kind --target "$out/")
	done
	top=clade-$VERSION-linux-$arch
	(cd "$stage" && tar --sort=name --mtime="@$epoch" --owner=0 --group=0 --numeric-owner --transform "s,^\(usr\|other\),$top," -c usr other) | gzip -9n >"$out/$top.tar.gz"
done

say "deb of the storage plugin for Proxmox VE"
usr=$work/proxmox/usr
install -D -m 644 -t "$usr/share/perl5/PVE/Storage/Custom" "$here/proxmox/CladePlugin.pm"
install -D -m 644 -t "$usr/share/doc/clade-proxmox" "$here/proxmox/copyright"
sed "s/^clade /clade-proxmox /; s/@VERSION@/$VERSION/; s/@DATE@/$(date -u -R -d "@$epoch")/" "$here/changelog" |
	gzip -9n >"$usr/share/doc/clade-proxmox/changelog.Debian.gz"
for unit in clade.service clade@.service; do
	mkdir -p "$usr/lib/systemd/system/$unit.d"
	{
		echo "# A needed node outlasts the guests of the other hosts, which may take minutes to shut down."
		printf '[Service]\nTimeoutStopSec=630\nExecStart=\n'
		sed -n '/^ExecStart=/s/--stop-wait [^ ]*/--stop-wait 10m/p' "$here/$unit"
	} >"$usr/lib/systemd/system/$unit.d/proxmox.conf"
done
chmod -R u=rwX,go=rX "$usr"
find "$usr" -exec touch -hd "@$epoch" {} +
sed "s,@VERSION@,$VERSION,; s,@USR@,$usr," "$here/proxmox/nfpm.yaml" >"$work/nfpm.yaml"
(cd "$here/proxmox" && nfpm package --config "$work/nfpm.yaml" --packager deb --target "$out/")

for system in "${clients[@]}"; do
	say "tarball for $system"
	top=clade-$VERSION-${system/\//-}
	mkdir -p "$work/clients/$top"
	build "${system#*/}" "$work/clients/$top/clade" "${system%/*}"
	"$here/manual.sh" "$work/clients/$top"
	cp "$here/copyright" "$work/clients/$top/"
	licences "$work/clients/$top/clade" >"$work/clients/$top/licences-of-modules"
	(cd "$work/clients" && tar --sort=name --mtime="@$epoch" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX -c "$top") | gzip -9n >"$out/$top.tar.gz"
done
say "done: $out"
