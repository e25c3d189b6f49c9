package report

import (
	"slices"
	"strings"

	"clade/membership"
)

// adviseOnKeys adds to the advice about failed and missing disks which keys are stored on them.
// Such a disk cannot be erased, but its next owner may be able to read it.
func (w *View) adviseOnKeys(out *Status) {
	for i := range out.Disks {
		d := &out.Disks[i]
		if d.Opening || (d.State != "failed" && d.State != "missing") {
			continue
		}
		k := slices.IndexFunc(out.Problems, func(p Problem) bool { return p.Key == DiskKey(d.ID) })
		if keys := storedKeys(w.State); k >= 0 && len(keys) > 0 {
			out.Problems[k].Do += "; if it leaves your site unerased, replace " + strings.Join(keys, ", ")
		}
	}
}

// storedKeys names the secrets in a metadata backup. Of tokens, it has only hashes.
func storedKeys(s *membership.State) (keys []string) {
	var repositories, peers []string
	for _, r := range s.Backups().Repositories {
		repositories = append(repositories, r.Name)
	}
	for _, p := range s.Replication.Peers {
		peers = append(peers, p.Name)
	}
	if len(repositories) > 0 {
		keys = append(keys, "the key and credentials of backup repository "+membership.ShortList(repositories))
	}
	if slices.ContainsFunc(s.Hosts, func(h membership.Host) bool { return h.NVMe.Key != "" }) {
		keys = append(keys, "the keys of NVMe/TCP hosts")
	}
	if len(peers) > 0 {
		keys = append(keys, "the key of peer "+membership.ShortList(peers))
	}
	if s.Credentials.Alerts.Secrets != (membership.AlertSecrets{}) {
		keys = append(keys, "the secrets of alert targets")
	}
	return keys
}
