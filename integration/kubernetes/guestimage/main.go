// Command guestimage builds the image for the kubelet's QEMU guest in the given cache directory,
// and prints it as JSON. prepare.sh runs it, because the tests' network cannot reach Debian.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"clade/integration/guest"
)

func main() {
	features := guest.Features{Kernel: guest.Linux612, LUKS: true, Pods: true} // the plugin must load nvme-tcp
	image, err := guest.BuildImage(context.Background(), os.Args[1], features)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(image)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
