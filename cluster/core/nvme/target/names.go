package target

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"

	"clade/membership"
	"clade/raid"
)

// NQNPrefix begins the name of every subsystem.
const NQNPrefix = "nqn.2026-01.clade:"

// NQN names an attachment's subsystem. Linux keeps reconnecting to a name, and then sends its old
// writes. So a detach, a rollback or a recovery of the cluster ends the name permanently (N8).
func NQN(cluster [16]byte, v *Volume, a *Attachment) string {
	host := sha256.Sum256([]byte(a.HostNQN)) // one command can attach several hosts
	return fmt.Sprintf("%s%x:%d:%x:%d:%d", NQNPrefix, cluster, v.ID, host[:8], a.Index, v.Rollbacks)
}

// NQNOf is NQN for an entry of a volume's Access.Hosts that uses NVMe.
func NQNOf(s *membership.State, v *membership.Volume, attached *membership.Host) string {
	a := Attachment{Index: attached.NVMeIndex, HostNQN: s.Hosts.Named(attached.Name).NVMe.NQN}
	return NQN(s.ID(), &Volume{ID: v.ID(), Rollbacks: v.Rollbacks()}, &a)
}

// attachmentPart matches the part of an NQN that changes with each attach and rollback.
var attachmentPart = regexp.MustCompile(`:\d+:\d+$`)

// SameVolumeAndHost reports whether two NQNs name attachments of one volume to one host.
func SameVolumeAndHost(a, b string) bool {
	return attachmentPart.ReplaceAllString(a, "") == attachmentPart.ReplaceAllString(b, "")
}

// VolumeOf returns the part of a subsystem's NQN that names its volume, or "" for other vendors.
func VolumeOf(nqn string) string {
	rest, ours := strings.CutPrefix(nqn, NQNPrefix)
	if parts := strings.Split(rest, ":"); ours && len(parts) > 1 {
		return parts[1]
	}
	return ""
}

// NGUID identifies a volume permanently. Hosts name their devices after it.
func NGUID(origin [16]byte, volume raid.VolumeID) [16]byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(origin[:], uint64(volume)))
	return [16]byte(sum[:])
}

// ClusterOf returns the part of a subsystem's NQN that names its cluster, or "" for other vendors.
func ClusterOf(nqn string) string {
	rest, ours := strings.CutPrefix(nqn, NQNPrefix)
	if !ours {
		return ""
	}
	cluster, _, _ := strings.Cut(rest, ":")
	return cluster
}
