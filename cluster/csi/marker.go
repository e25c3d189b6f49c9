//go:build linux

package csi

import (
	"bytes"
	"context"
	"errors"
	"os"

	"clade/aoe/initiator"
	"clade/cluster/host/blockdev"
	"clade/raid"
)

// formatting marks a volume from just before mkfs until just after it. If the host dies in between,
// the volume is neither blank nor has a file system, and only the marker lets the next host format
// it. With AoE, the marker is the config string.
const formatting = "clade csi: formatting"

// marked reports whether a volume has the marker.
func (n *node) marked(ctx context.Context, s *session) (is bool, err error) {
	if s.NVMe != nil {
		return s.marker().isSet()
	}
	_, err = n.ask(ctx, s, func(ctx context.Context, c *initiator.Client) error {
		config, err := c.Config(ctx, initiator.ConfigRead, nil)
		is = string(config) == formatting
		return err
	})
	return is, err
}

// mark sets or removes the marker. It leaves a config string that has another use unchanged.
func (n *node) mark(ctx context.Context, s *session, on bool) error {
	if s.NVMe != nil {
		return s.marker().set(on)
	}
	_, err := n.ask(ctx, s, func(ctx context.Context, c *initiator.Client) error {
		config, err := c.Config(ctx, initiator.ConfigRead, nil)
		switch {
		case err != nil:
		case on && len(config) == 0:
			_, err = c.Config(ctx, initiator.ConfigSet, []byte(formatting))
		case !on && string(config) == formatting:
			_, err = c.Config(ctx, initiator.ConfigForceSet, nil)
		}
		return err
	})
	return err
}

// markerBlock is the marker with NVMe, which has no config string. It is near the end of the
// volume, before the part that mkfs erases. If mkfs does overwrite it, a retry is only refused.
type markerBlock struct {
	device  string
	offset  int64 // negative: the volume is too small for a file system
	content []byte
}

func (s *session) marker() markerBlock {
	device := s.Path()
	content := make([]byte, raid.BlockBytes)
	copy(content, formatting+" "+s.Volume)
	return markerBlock{device, blockdev.Bytes(device) - mib/2, content}
}

func (m markerBlock) isSet() (bool, error) {
	if m.offset < 0 {
		return false, nil
	}
	block := make([]byte, len(m.content))
	err := readDirect(m.device, block, m.offset)
	return bytes.Equal(block, m.content), err
}

// set writes the marker, which the caller may do only to a blank volume, or erases it if it exists.
func (m markerBlock) set(on bool) error {
	if is, err := m.isSet(); err != nil || is == on {
		return err
	}
	block := m.content
	if !on {
		block = make([]byte, len(block))
	}
	f, err := os.OpenFile(m.device, os.O_WRONLY|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(block, m.offset)
	return errors.Join(err, f.Close())
}
