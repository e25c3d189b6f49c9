package diskimage

import (
	"errors"
	"os"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/diskimage/qcow2"
)

func (m *Image) openQcow2(file *os.File, fileBytes int64) error {
	image, err := qcow2.Open(file, fileBytes)
	if err != nil {
		return err
	}
	if image.Size() == 0 {
		return errEmpty
	}
	var holeStart, holeEnd int64 // remembering the last hole saves a system call for each cluster
	isHole := func(offset, bytes int64) bool {
		if offset < holeStart || offset >= holeEnd {
			holeStart = offset
			holeEnd = seekData(file, offset)
		}
		return offset+bytes <= holeEnd
	}
	m.Size = image.Size()
	m.read = image.ReadClusters
	m.nextData = func(offset int64) (int64, error) { return image.NextData(offset, isHole) }
	first := make([]byte, min(chunkBytes, m.Size))
	err = m.read(first, 0)
	m.head = first[:min(len(first), headBytes)]
	return err
}

// adviseOnQcow2 adds the next command to the errors of package qcow2, and returns others unchanged.
func adviseOnQcow2(path string, err error) error {
	switch {
	case errors.Is(err, qcow2.ErrUnsupported):
		return (&Format{Name: Qcow2}).refuse(path, err.Error())
	case errors.Is(err, qcow2.ErrDamaged), errors.Is(err, qcow2.ErrTruncated):
		return refusal.Fail(refusal.Failed, "Download or copy it again, or examine it: "+
			refusal.Shell("qemu-img", "check", path)+"\nWith -r all, that command repairs what it can; keep a copy.",
			"%w", err)
	}
	return err
}
