package backup

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/raid"
)

// Settings are the properties of a volume that a restore applies, or reports as different.
type Settings struct {
	Layout        string  `json:"layout,omitempty"`
	FailureDomain string  `json:"failure_domain,omitempty"`
	Class         string  `json:"class,omitempty"`
	Slot          int     `json:"slot"`
	Restricted    bool    `json:"restricted,omitempty"` // not open to all hosts
	IOPS          uint32  `json:"iops,omitempty"`
	MBps          float64 `json:"mbps,omitempty"`

	// The first release of the format has not recorded the following. Address is empty then.
	Address     string       `json:"address,omitempty"`
	Strict      bool         `json:"strict,omitempty"`
	UnitBytes   uint64       `json:"unit_bytes,omitempty"`
	MACs        uint8        `json:"macs,omitempty"`
	Thick       bool         `json:"thick,omitempty"`
	CloneOf     string       `json:"clone_of,omitempty"`
	Replicated  bool         `json:"replicated,omitempty"`
	Masked      bool         `json:"masked,omitempty"` // an AoE mask list has restricted it
	Attachments []Attachment `json:"attachments,omitempty"`

	Snapshots      api.Schedule         `json:"snapshot_schedule,omitzero"`
	GroupSnapshots api.Schedule         `json:"group_snapshot_schedule,omitzero"`
	Backups        []api.BackupSchedule `json:"backup_schedules,omitempty"` // that name it or its group
}

// Attachment is a host's permission to use a volume.
type Attachment struct {
	Host string `json:"host"`
	NVMe bool   `json:"nvme,omitempty"`
}

// SiteSettings are the properties of the cluster that a site restore applies.
type SiteSettings struct {
	// Applied is the index in the cluster's log. It orders backups whose times are wrong.
	Applied    uint64 `json:"applied"`
	Repository string `json:"repository"` // the cluster's name for this one

	Shelves       []Shelf              `json:"shelves"`
	AutoShelves   bool                 `json:"auto_shelves,omitempty"`
	NoSAN         bool                 `json:"no_san,omitempty"` // so no host could use an open volume
	DefaultAccess string               `json:"default_access,omitempty"`
	DefaultStrict bool                 `json:"default_strict,omitempty"`
	Hosts         []Host               `json:"hosts,omitempty"`
	Backups       []api.BackupSchedule `json:"backup_schedules,omitempty"` // of all volumes, or of a label
}

// Shelf is an AoE shelf that the cluster has claimed.
type Shelf struct {
	Number  int  `json:"number"`
	Retired bool `json:"retired,omitempty"`
}

// Host is a registered host, without its NVMe key.
type Host struct {
	Name   string   `json:"name"`
	MACs   []string `json:"macs,omitempty"`
	NQN    string   `json:"nqn,omitempty"`
	From   string   `json:"from,omitempty"`
	NoAuth bool     `json:"no_auth,omitempty"`
}

// Describe returns what a manifest records about a volume, except for its snapshot, and about its
// cluster. The cluster knows the repository by the given name.
func Describe(ctx context.Context, c *client.Client, id raid.VolumeID, repository string) (
	Volume, *SiteSettings, error) {
	key := api.VolumeByID(uint64(id))
	status := &report.Status{}
	if err := c.Do(ctx, http.MethodGet, lowlevel.StatusOf(key), nil, status); err != nil {
		return Volume{}, nil, err
	}
	i := slices.IndexFunc(status.Volumes, func(v report.VolumeStatus) bool { return v.ID == id })
	if i < 0 {
		return Volume{}, nil, fmt.Errorf("volume %s has been deleted", key)
	}
	snapshots, err := c.Schedule(ctx, key) // the status may lag behind
	if err != nil {
		return Volume{}, nil, err
	}
	schedules, err := c.Backups().Schedules(ctx)
	v := &status.Volumes[i]
	settings, site := SettingsOf(v), SiteOf(status)
	settings.Snapshots = *snapshots
	site.Repository = repository
	for _, g := range status.Groups {
		if g.Name == v.Group {
			settings.GroupSnapshots = g.Schedule
		}
	}
	for _, x := range schedules {
		switch {
		case x.All || x.Label != "":
			site.Backups = append(site.Backups, x)
		case x.Volume == v.Name, x.Group != "" && x.Group == v.Group:
			settings.Backups = append(settings.Backups, x)
		}
	}
	return Volume{Name: v.Name, Serial: v.Serial, Group: v.Group, Size: v.SizeBytes, Settings: settings,
		Labels: v.Labels}, site, err
}

// SettingsOf returns the settings of a volume, without its schedules.
func SettingsOf(v *report.VolumeStatus) Settings {
	limit := cmp.Or(v.Limit, &report.LimitStatus{})
	s := Settings{Layout: v.Layout, FailureDomain: string(v.Domain), Slot: int(v.Slot), Address: v.Address,
		IOPS: limit.IOPS, MBps: limit.MBps, Strict: v.Strict, UnitBytes: uint64(v.UnitBytes),
		MACs: uint8(v.MACsPerPath), Thick: !v.Thin, Replicated: v.Replication != nil, Masked: len(v.Mask) > 0}
	s.Restricted = v.Access != api.AccessOpen || s.Masked
	if v.ClassNamed {
		s.Class = string(v.Class)
	}
	if v.Origin != nil && v.Origin.State != report.OriginIndependent {
		s.CloneOf = v.Origin.Parent
	}
	for _, host := range v.Attached {
		s.Attachments = append(s.Attachments, Attachment{host, v.NVMeOf(host) != nil})
	}
	return s
}

// SiteOf returns the settings of a cluster, without those of its backups.
func SiteOf(status *report.Status) *SiteSettings {
	site := &SiteSettings{Applied: status.Applied, AutoShelves: status.AutoShelves, NoSAN: !status.HasSAN(),
		DefaultAccess: status.DefaultAccess, DefaultStrict: status.DefaultStrict}
	for _, shelf := range status.Shelves {
		if shelf.Slots != nil {
			site.Shelves = append(site.Shelves, Shelf{shelf.Number, shelf.State == api.ShelfRetired})
		}
	}
	for _, h := range status.Hosts {
		host := Host{Name: h.Name, NQN: h.NQN, From: h.From, NoAuth: h.Auth == api.AuthNone}
		for _, mac := range h.MACs {
			host.MACs = append(host.MACs, mac.String())
		}
		site.Hosts = append(site.Hosts, host)
	}
	return site
}
