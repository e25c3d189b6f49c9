package fence

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
)

// listedVolume is a volume that an entry of the option volumes stands for.
type listedVolume struct {
	*report.VolumeStatus
	entry   string
	renamed bool // the entry stood for it at this boot's 'on', but no longer names it
}

// lookups returns the volumes that find may need, as the status spells them.
func (a *apiBackend) lookups() []string {
	out := slices.Clone(a.volumes)
	for i, name := range out {
		address, err := volref.ParseAddress(name)
		if err == nil {
			out[i] = address.String()
		}
	}
	for _, r := range a.kept {
		out = append(out, r.lookups()...)
	}
	return out
}

// find returns the agent's volumes, sorted by id: two hosts that fence each other then meet at the
// same volume first, where one of them loses.
func (a *apiBackend) find(s *report.LocalStatus) (out []listedVolume, _ error) {
	for _, entry := range a.volumes {
		v, err := ctl.FindVolume(s, entry, volref.Commands)
		renamed := a.renamed(s, entry, v)
		switch {
		case err == nil:
			out = append(out, listedVolume{VolumeStatus: v, entry: entry})
		case refusal.CodeOf(err) != refusal.NotFound:
			return nil, err
		case len(renamed) == 0: // the advice in err assumes that s lists all volumes
			return nil, fmt.Errorf("there is no volume %q; see: clade volume list", entry)
		}
		out = append(out, renamed...)
	}
	slices.SortStableFunc(out, func(x, y listedVolume) int { return cmp.Compare(x.ID, y.ID) })
	a.names = nil
	for _, v := range out {
		a.names = append(a.names, v.Name)
	}
	return out, nil
}

// renamed returns the volumes that an entry has stood for since this boot, except the one that it
// names now, which may be nil. The hosts may use them until all hosts are detached.
func (a *apiBackend) renamed(s *report.LocalStatus, entry string, named *report.VolumeStatus) (out []listedVolume) {
	isNew := named == nil || !slices.ContainsFunc(a.kept, func(r record) bool { return r.has(named.ID) })
	for i := range s.Volumes {
		v := &s.Volumes[i]
		listed := func(r record) bool {
			mayHaveListed := r.Listed == nil && isNew && named != nil // in a record of an older release
			return r.UUID == s.Cluster && r.has(v.ID) && (slices.Contains(r.Listed[v.ID], entry) || mayHaveListed)
		}
		if v != named && v.Access != report.AccessNobody && slices.ContainsFunc(a.kept, listed) {
			out = append(out, listedVolume{VolumeStatus: v, entry: entry, renamed: true})
		}
	}
	return out
}

// errRenamed is for 'monitor': the next boot forgets which volume the entry stood for.
func (v listedVolume) errRenamed() error {
	return fmt.Errorf("the option volumes has %q, which was the name of %s (now %s); hosts that reboot will not "+
		"fence that volume: correct the option, or detach all hosts from it", v.entry, v.Address, v.Name)
}

// neverAttached reports whether the cluster knows that a host has never had a volume.
func neverAttached(v *report.VolumeStatus, host string) bool {
	return v.FormerHosts != nil && !admits(v, host) && !slices.Contains(v.FormerHosts, host)
}
