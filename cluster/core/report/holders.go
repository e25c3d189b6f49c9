package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Holder is something other than live data that holds space.
type Holder struct {
	Kind      string `json:"kind"`             // see holderKinds
	Volume    string `json:"volume,omitempty"` // its address; empty: orphaned data
	Name      string `json:"name,omitempty"`   // of the volume
	Bytes     uint64 `json:"bytes"`            // an estimate: see wire.Holding
	Snapshots int    `json:"snapshots,omitempty"`
	Oldest    string `json:"oldest,omitempty"` // name of the oldest of these snapshots
	What      string `json:"what"`
	// Released says for whom the cluster releases the space when the disks are full.
	Released string `json:"released"`
	Do       string `json:"do,omitempty"` // how an operator releases it

	order wire.Holding
}

// The values of Holder.Released.
const (
	ReleasedForAll = "automatically"
	ReleasedForOwn = "for its own volume"
	ReleasedNever  = "never"
)

// holderKinds describes each kind of holding. command is followed by the volume's address.
var holderKinds = [wire.HoldKinds + 1]struct{ kind, noun, command string }{
	wire.HoldUnused:    {"unused", "unused allocation", ""},
	wire.HoldCopy:      {"copy", "unfinished copy", "clade snapshot receive --abort"},
	wire.HoldFlatten:   {"flatten", "unfinished flatten", "clade volume flatten --cancel"},
	wire.HoldScheduled: {"scheduled", "scheduled snapshot", "clade snapshot list"},
	wire.HoldNewest:    {"newest_scheduled", "newest scheduled snapshot", "clade snapshot list"},
	wire.HoldPoints:    {"recovery_points", "recovery point", "clade snapshot list"},
	wire.HoldProtected: {"protected_scheduled", "protected scheduled snapshot", "clade snapshot list"},
	wire.HoldReceived:  {"received_points", "received recovery point", "clade snapshot list"},
	wire.HoldCloned:    {"cloned", "cloned snapshot", "clade snapshot list"},
	wire.HoldExported:  {"exported", "exported snapshot", "clade snapshot list"},
	wire.HoldManual:    {"manual", "snapshot", "clade snapshot list"},

	wire.HoldKeptPoints: {"protected_points", "recovery point", "clade snapshot schedule --when-full delete"},
}

// deletable are the kinds whose snapshots nothing pins.
var deletable = []wire.HoldKind{wire.HoldScheduled, wire.HoldNewest, wire.HoldProtected, wire.HoldManual}

// holders lists what holds space in the whole cluster, in the order of release.
func (w *View) holders(out *Status) []Holder {
	list := []Holder{}
	var migrations, trash []Holder
	for i, v := range w.State.Volumes {
		x := &out.Volumes[i]
		if x.Trash != nil {
			trash = append(trash, trashHolder(x))
		} else if r := w.ownerReport(i); r != nil && r.Pool != nil {
			for _, h := range r.Pool.Holds {
				if h.Kind != 0 && h.Kind <= wire.HoldKinds { // a later release may know more
					holder := holderOf(x, h)
					holder.Do = cmp.Or(groupAdvice(&w.State.Groups, v.ID(), r.Pool, h), holder.Do)
					if replicationNeeds(r.Pool.Replication, h.Kind) {
						holder.Do = ""
					}
					list = append(list, holder)
				}
			}
		}
		mib := uint64(0)
		for _, d := range v.Destinations() {
			mib += uint64(d.MiB(v.Data))
		}
		if mib > 0 {
			migrations = append(migrations, Holder{Kind: "migration", Volume: x.Address, Name: x.Name,
				Bytes: mib << 20, What: "migration in progress", Released: ReleasedNever, Do: "clade migration pause"})
		}
	}
	slices.SortStableFunc(list, func(a, b Holder) int {
		return cmp.Or(cmp.Compare(a.order.Kind, b.order.Kind), cmp.Compare(a.order.OldestMs, b.order.OldestMs))
	})
	list = append(append(list, trash...), migrations...)
	for i := range out.Disks {
		if d := &out.Disks[i]; d.KeepsMiB > 0 {
			list = append(list, Holder{Kind: "orphaned", Bytes: d.KeepsMiB << 20, Released: ReleasedNever,
				What: fmt.Sprintf("orphaned data on disk %d", d.ID), Do: fmt.Sprintf("clade disk forget %d", d.ID)})
		}
	}
	return list
}

func holderOf(v *VolumeStatus, h wire.Holding) Holder {
	text := holderKinds[h.Kind]
	if (h.Kind == wire.HoldPoints || h.Kind == wire.HoldKeptPoints) && len(v.Backups) > 0 {
		text.noun = "backup snapshot"
		if v.Replication != nil {
			text.noun = "backup or replication snapshot"
		}
	}
	x := Holder{Kind: text.kind, Volume: v.Address, Name: v.Name, Bytes: h.Bytes, Snapshots: h.Snapshots,
		Oldest: h.Oldest, What: text.noun, Released: ReleasedNever, order: h}
	switch {
	case h.Snapshots == 1:
		x.What = fmt.Sprintf("%s %q", text.noun, h.Oldest)
	case h.Snapshots > 1:
		x.What = fmt.Sprintf("%d %ss, from %q", h.Snapshots, text.noun, h.Oldest)
	}
	switch {
	case h.Kind.Step() != 0:
		x.Released = ReleasedForAll
	case h.Kind == wire.HoldNewest:
		x.Released = ReleasedForOwn
	}
	switch {
	case h.Kind == wire.HoldCloned && len(v.Clones) > 0:
		x.Do = "flatten (clade volume flatten) or delete " + membership.ShortList(v.Clones)
	case h.Snapshots == 1 && slices.Contains(deletable, h.Kind):
		x.Do = refusal.Command("snapshot", "delete", v.Address+"@"+h.Oldest)
	case text.command != "":
		x.Do = text.command + " " + v.Address
	}
	return x
}

// replicationNeeds reports whether a replica would take the space again, or cannot release it.
func replicationNeeds(link *replication.Report, kind wire.HoldKind) bool {
	return (kind == wire.HoldReceived && link.NeedsAllPoints()) ||
		(kind == wire.HoldCopy && link != nil && link.Receiving && !link.Stopped)
}

// groupAdvice says how to release snapshots that cannot be deleted from one member of a group
// alone. It returns "" for other holdings.
func groupAdvice(groups *membership.Groups, vol raid.VolumeID, pool *wire.PoolReport, h wire.Holding) string {
	g, link := groups.Of(vol), pool.Replication
	switch {
	case g == nil || h.Snapshots == 0 || h.Kind == wire.HoldCloned || h.Kind == wire.HoldExported:
		return ""
	case h.Kind == wire.HoldReceived && link.KeepsSets():
		return replication.FewerPointsLine("", g.Name)
	case h.Snapshots == 1 && link != nil && link.Grouped && h.Oldest == link.Diverged:
		return replication.DeleteDivergedLine("", g.Name, h.Oldest)
	case h.Kind == wire.HoldKeptPoints:
		return refusal.Command("group", "schedule", g.Name, "--when-full", "delete")
	case h.Kind == wire.HoldPoints || groups.SetNamed(g.ID, h.Oldest) == nil:
		return ""
	case h.Snapshots == 1:
		return refusal.Command("group", "delete-snapshot", g.Name+"@"+h.Oldest)
	}
	return refusal.Command("group", "snapshots", g.Name)
}

// negligible reports whether releasing some bytes would make no difference.
func (c *Capacity) negligible(bytes uint64) bool { return bytes <= c.AllocatedBytes/200 }

// holdsLittle reports whether a volume's snapshots are known to take almost no space.
func (c *Capacity) holdsLittle(address string) bool {
	var bytes uint64
	for _, h := range c.Holders {
		if h.Volume == address && h.Snapshots > 0 {
			bytes += h.Bytes
		}
	}
	return bytes > 0 && c.negligible(bytes)
}

// largestAdvice names the volume that takes the most space of a class, or of all disks for "".
func (s *Status) largestAdvice(class membership.DiskClass) string {
	var largest *VolumeStatus
	for i := range s.Volumes {
		v := &s.Volumes[i]
		candidate := v.Trash == nil && (class == "" || v.Class == class)
		if candidate && (largest == nil || v.AllocatedBytes > largest.AllocatedBytes) {
			largest = v
		}
	}
	if largest == nil || len(s.Volumes) == 1 {
		return ""
	}
	return fmt.Sprintf(". The largest volume is %s, with %s", largest.Name, humanize.IBytes(largest.AllocatedBytes))
}

// holderAdvice names the largest holders that an operator can release, or returns "".
func (c *Capacity) holderAdvice() string {
	const most = 3
	largest := slices.DeleteFunc(slices.Clone(c.Holders), func(h Holder) bool {
		return h.Do == "" || c.negligible(h.Bytes) || h.Kind == holderTrash // see trashFirst
	})
	slices.SortStableFunc(largest, func(a, b Holder) int { return cmp.Compare(b.Bytes, a.Bytes) })
	var texts []string
	for _, h := range largest[:min(len(largest), most)] {
		if h.Volume != "" {
			h.What += fmt.Sprintf(" of %s (%s)", h.Volume, h.Name)
		}
		texts = append(texts, fmt.Sprintf("%s, about %s: %s", h.What, humanize.IBytes(h.Bytes), h.Do))
	}
	if len(texts) == 0 {
		return ""
	}
	return ". Space is held by " + strings.Join(texts, "; by ") + ". For the whole list: clade df"
}
