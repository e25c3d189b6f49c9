// Command guestimage builds the image for the kubelet's QEMU guest in the given cache directory,
// and prints it as JSON. prepare.sh runs it, because the tests' network cannot reach Debian.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"

	"clade/integration/guest"
)

func main() {
	systemd := flag.Bool("systemd", false, "install Debian on a disk, instead of building an initramfs")
	flag.Parse()
	image, err := build(context.Background(), flag.Arg(0), *systemd)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(image)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func build(ctx context.Context, cache string, systemd bool) (any, error) {
	if err := os.MkdirAll(cache, 0o750); err != nil {
		return nil, err
	}
	if systemd {
		return guest.BuildDebian(ctx, cache)
	}
	features := guest.Features{Kernel: guest.Linux612, LUKS: true, Pods: true} // the plugin must load nvme-tcp
	return guest.BuildImage(ctx, cache, features)
}
