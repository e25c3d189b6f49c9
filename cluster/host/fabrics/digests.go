package fabrics

import (
	"os"
	"path/filepath"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
)

// digestsDir has a file for each subsystem that uses digests, because sysfs does not show them.
var digestsDir = "/run/clade-nvme-digests"

// Digests selects the checksums that protect a connection's traffic.
type Digests struct {
	Header bool `json:"header,omitempty"`
	Data   bool `json:"data,omitempty"`
}

func (d Digests) options() (text string) {
	if d.Header {
		text += ",hdr_digest"
	}
	if d.Data {
		text += ",data_digest"
	}
	return text
}

func digestsOf(nqn string) (d Digests) {
	_ = datadir.ReadJSON(filepath.Join(digestsDir, nqn), &d) // without the file there are none
	return d
}

// setDigests chooses the digests for all paths of a subsystem. It needs the lock.
func setDigests(nqn string, d Digests) error {
	file := filepath.Join(digestsDir, nqn)
	if d == digestsOf(nqn) {
		return nil
	}
	switch s := Find(nqn); {
	case s != nil && !s.deleting():
		return refusal.Refuse(refusal.Exists, "Unmount it, then run: "+refusal.Command("host", "disconnect", s.Serial),
			"the digests of a connected volume cannot be changed")
	case d == Digests{}:
		return os.Remove(file)
	}
	if err := os.MkdirAll(digestsDir, 0o755); err != nil {
		return err
	}
	return datadir.WriteJSON(file, d)
}
