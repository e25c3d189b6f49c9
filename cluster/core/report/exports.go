package report

import (
	"encoding/hex"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// ShownStatus is a snapshot that hosts can read in a slot of its own.
type ShownStatus struct {
	ID        raid.VolumeID   `json:"id"` // numbered like volumes; each export gets a new one
	Slot      membership.Slot `json:"slot"`
	Address   string          `json:"address"`
	Name      string          `json:"name"`
	Snapshot  string          `json:"snapshot"` // its id
	SizeBytes uint64          `json:"size_bytes"`
	Serial    string          `json:"serial"`
	Clients   []ClientStatus  `json:"clients"`
}

// OpenOn returns the MAC addresses of the hosts that have the export open.
func (x *ShownStatus) OpenOn() (macs []string) {
	for _, c := range x.Clients {
		if c.Open && !c.Former {
			macs = append(macs, c.MAC.String())
		}
	}
	return macs
}

// shown returns the status of the volume's exported snapshots.
func (v *KnownVolume) shown(at membership.Addresses, list []membership.Export) (out []ShownStatus) {
	for i, x := range list {
		row := ShownStatus{ID: x.ID, Slot: x.Slot, Address: at.Text(x.Slot), Name: x.Name,
			Snapshot: hex.EncodeToString(x.Snapshot[:]), SizeBytes: x.SizeBytes, Serial: x.Identity.Serial,
			Clients: []ClientStatus{}}
		if i < len(v.Shown) {
			row.Clients = v.Shown[i]
		}
		out = append(out, row)
	}
	return out
}

// receivingNotice tells why a volume is closed to hosts, if it holds an unfinished copy. The notice
// stays if the transfer was interrupted.
func (s *Status) receivingNotice(v *VolumeStatus) {
	if v.Space == nil || !v.Space.Receiving || v.IsReplica() {
		return
	}
	do := "if the transfer has stopped, repeat it, or discard it: " +
		refusal.Command("snapshot", "receive", v.Address, "--abort") + "; a volume that was new can simply be deleted"
	if from := v.Space.copyFrom; from != "" {
		do = "an interrupted copy resumes automatically. If the log says that it was discarded, start it again: " +
			refusal.Command("volume", "create", v.Name, "--from", from+"@SNAPSHOT") + "; to abort it: " +
			v.DeleteCommand()
	}
	s.inform(volumeKey(v.ID)+"-receiving", do,
		"volume %s (%s) is receiving a snapshot or a backup: hosts can neither read nor write it until the copy "+
			"is complete", v.Address, v.Name)
}

// markReceiving keeps volumes that hold only part of a copy from being listed as healthy. A replica
// is complete from its first recovery point on.
func markReceiving(volumes []VolumeStatus) {
	for i := range volumes {
		v := &volumes[i]
		if v.Health == "healthy" && v.Space != nil && v.Space.Receiving &&
			(!v.IsReplica() || v.Replication.Points == 0) {
			v.Health = "receiving"
		}
	}
}
