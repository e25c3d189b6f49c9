//go:build linux

package libvirt

import (
	"encoding/xml"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
)

const linkDir = "/dev/clade/"

// disk is a volume that a guest names.
type disk struct {
	volume string
	shared bool
}

// image is a disk's source, or the image below an overlay.
type image struct {
	Source struct {
		Device string `xml:"dev,attr"`
	} `xml:"source"`
	Backing *image `xml:"backingStore"`
}

// readDisks returns the volumes in a domain's XML. They are sorted, so that of two hosts that start
// a guest simultaneously, the one that gets the first disk gets all of them.
func readDisks(in io.Reader) (disks []disk, _ error) {
	var domain struct {
		Disks []struct {
			image
			Shareable *struct{} `xml:"shareable"`
			ReadOnly  *struct{} `xml:"readonly"`
		} `xml:"devices>disk"`
	}
	if err := xml.NewDecoder(in).Decode(&domain); err != nil {
		return nil, fmt.Errorf("read the guest's XML from standard input: %w", err)
	}
	for _, d := range domain.Disks {
		shared := d.Shareable != nil || d.ReadOnly != nil
		for layer := &d.image; layer != nil; layer = layer.Backing {
			if dir, name := path.Split(path.Clean(layer.Source.Device)); dir == linkDir {
				disks = append(disks, disk{name, shared})
			}
		}
	}
	slices.SortStableFunc(disks, func(a, b disk) int { return strings.Compare(a.volume, b.volume) })
	return disks, nil
}
