package restore

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// Scope says how much a restore gives back besides the volumes. Each includes the previous one.
type Scope int

// The scopes.
const (
	Volumes    Scope = iota
	PartOfSite       // their shelves and backup schedules
	WholeSite        // the other shelves and hosts, the schedules of all volumes, and the defaults
)

// Location says where a repository is. A directory has no endpoint.
type Location struct{ URL, Endpoint string }

// Request describes a restore. All its jobs are from one site.
type Request struct {
	Jobs       []*Job
	Series     []backup.Series // all that the repository holds; optional
	Repository Location
	Scope      Scope

	Chosen    api.VolumeSpec // the layout, class and access that override a backup's
	Hosts     bool           // restore hosts and attachments
	NoShelves bool           // add none
	Salvage   bool
	// Newest says that no time was asked for, so an unfinished restore of an older backup
	// continues.
	Newest bool
	// Exclusive makes a finished volume an error, because the user may expect it to be rolled back.
	Exclusive bool
}

// Plan is a restore that has been checked. The jobs have the details of each volume.
type Plan struct {
	Request
	Warnings []string // what is omitted, or needs attention

	cluster   Cluster
	status    *report.Status
	existing  map[string]*report.VolumeStatus // by name
	history   history
	space     space
	addresses *addresses

	newShelves    []int
	before, after []step // of the volumes
}

// step is an idempotent change to the cluster.
type step struct {
	what  string // completes "This restores ..."
	needs *Job   // may be nil
	apply func(context.Context) error
}

// NewPlan decides how to restore the jobs, and changes nothing. A job that cannot run gets its Err,
// and does not hinder the others.
func NewPlan(ctx context.Context, c Cluster, q Request) (_ *Plan, err error) {
	p := &Plan{Request: q, cluster: c, existing: map[string]*report.VolumeStatus{}}
	if p.status, err = c.status(ctx); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.status.Problems, func(x report.Problem) bool { return x.Key == report.SiteOffKey }) {
		return nil, refusal.Fail(refusal.Refused, "To switch it on: clade site on", "the site is switched off")
	}
	for i, v := range p.status.Volumes {
		p.existing[v.Name] = &p.status.Volumes[i]
	}
	p.history = newHistory(q.Series, q.Jobs[0].Backup, p.status)
	for j := range p.viableJobs() {
		j.Err = p.planJob(ctx, j)
	}
	p.planShelves()
	p.planAddresses(withShelves(p.status, p.newShelves))
	p.planHosts()
	p.planDefaults()
	p.noteOmissions()
	p.noteTrash()
	return p, p.planBackupSchedules(ctx)
}

// noteTrash points out the originals that are still in the trash. They are newer than any backup,
// and keep their addresses.
func (p *Plan) noteTrash() {
	_, trashed := report.SplitTrash(p.status.Volumes)
	for _, m := range p.members() {
		for i := range trashed {
			if v := &trashed[i]; v.Serial == m.source.Serial {
				p.warn("the original of %s is still in the trash, and keeps the address %s; to get it back instead: %s",
					v.Trash.Name, v.Address, refusal.Command("volume", "undelete", v.Name))
			}
		}
	}
}

// viableJobs yields the jobs that have not failed.
func (p *Plan) viableJobs() iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for _, j := range p.Jobs {
			if j.Err == nil && !yield(j) {
				return
			}
		}
	}
}

// members yields the volumes of the jobs that have not failed.
func (p *Plan) members() iter.Seq2[*Job, *Member] {
	return func(yield func(*Job, *Member) bool) {
		for _, j := range p.Jobs {
			for _, m := range j.Members {
				if j.Err == nil && !yield(j, m) {
					return
				}
			}
		}
	}
}

func (p *Plan) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// Effects describes what the restore changes besides volumes, in sentences.
func (p *Plan) Effects() (effects []string) {
	for _, number := range p.newShelves {
		effects = append(effects, fmt.Sprintf("This adds shelf %d. If another target on the SAN uses that number, "+
			"its volumes get other addresses.", number))
	}
	for _, s := range slices.Concat(p.before, p.after) {
		effects = append(effects, "This restores "+s.what+".")
	}
	return effects
}

func (p *Plan) planJob(ctx context.Context, j *Job) error {
	if p.Newest {
		if err := p.continueOlder(ctx, j); err != nil {
			return err
		}
	}
	names := slices.Sorted(slices.Values(j.names()))
	for _, g := range p.status.Groups {
		if g.Name == j.Group && !slices.Equal(slices.Sorted(slices.Values(g.Volumes)), names) {
			return refusal.Refuse(refusal.Exists, "Choose another name.", "group %s exists with other members", j.Group)
		}
	}
	for _, m := range j.Members {
		if err := p.planVolume(ctx, m); err != nil {
			return err
		}
	}
	return p.space.reserve(ctx, p.cluster, j.Members)
}

// continueOlder switches a job to the backup that an interrupted restore has begun. A long restore
// would otherwise be lost as soon as the schedule has taken another backup.
func (p *Plan) continueOlder(ctx context.Context, j *Job) error {
	last := j.Members[len(j.Members)-1] // it is the last to be finished
	v := p.existing[last.Name]
	if v == nil || v.CopyOf == "" || v.CopyOf == last.mark.String() {
		return nil
	}
	i := slices.IndexFunc(p.Series, func(s backup.Series) bool { return s.ID == j.Backup.Series })
	has, err := p.cluster.snapshots(ctx, uint64(v.ID))
	if err != nil || has.Receiving == nil || i < 0 {
		return err
	}
	for _, b := range p.Series[i].Backups {
		older := Job{Backup: b, Group: j.Group}
		for _, m := range j.Members {
			if source := b.Volume(m.Source); source != nil {
				older.Add(source, m.Name)
			}
		}
		if n := len(older.Members); n == len(j.Members) && older.Members[n-1].mark.String() == v.CopyOf {
			p.warn("%s continues with the backup of %s; to get the newer one of %s, delete the volume first",
				last.Name, b.Stamp(), j.Backup.Stamp())
			*j = older
			break
		}
	}
	return nil
}

// planDefaults restores the settings of the cluster that differ from those of a new one.
func (p *Plan) planDefaults() {
	set := func(what string, change api.Settings) {
		p.after = append(p.after, step{what: what, apply: func(ctx context.Context) error {
			return errorOf(p.cluster.settings.Update(ctx, change))
		}})
	}
	if p.Scope != WholeSite {
		return
	}
	if p.history.site.DefaultAccess == api.AccessNobody && p.status.DefaultAccess != api.AccessNobody {
		set("the default access of new volumes: nobody", api.Settings{DefaultAccess: api.AccessNobody})
	}
	if p.history.site.DefaultStrict && !p.status.DefaultStrict {
		set("the default of new volumes: strict", api.Settings{DefaultStrict: "on"})
	}
	if p.history.site.AutoShelves && !p.status.AutoShelves && !p.NoShelves {
		set("automatic shelves", api.Settings{AutoShelves: "on"})
	}
}

func (p *Plan) noteOmissions() {
	for _, m := range p.members() {
		if p.Scope != Volumes && !m.Skipped {
			p.warn("volumes get new serial numbers, so repeat clade host connect on their hosts; snapshots, " +
				"chosen disks and extent sizes, AoE config strings and reservations, peers and tokens are not restored")
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
