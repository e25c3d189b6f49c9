package restore

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/backup"
)

// Job restores volumes of one backup. They open to hosts only when all are complete (B17).
type Job struct {
	Backup  backup.Backup
	Group   string // to create; may be empty
	Members []*Member
	Err     error // why the job cannot run, or has failed
}

// Member is one volume of a job.
type Member struct {
	Result
	ResumeAt uint64 // how much of its data an interrupted restore has written

	source      *backup.Volume
	mark        mark
	id          uint64 // 0 until the volume exists
	spec        api.VolumeSpec
	ownAddress  bool   // spec has the original's address
	addressNote string // among the differences
	kind        api.CapacityOptions
	attachments []backup.Attachment // to restore
	snapshots   api.Schedule        // to restore
	writer      writer

	allocatedBytes uint64 // of an existing volume
}

// Result describes a volume that is restored or extracted.
type Result struct {
	Source    string        `json:"source"`
	Time      string        `json:"time"`
	Series    string        `json:"series"`
	SizeBytes uint64        `json:"size_bytes"`
	DataBytes uint64        `json:"data_bytes"`
	Gaps      []backup.Span `json:"gaps,omitempty"`

	File string `json:"file,omitempty"`

	Name    string   `json:"name,omitempty"`
	Address string   `json:"address,omitempty"`
	Group   string   `json:"group,omitempty"`
	Layout  string   `json:"layout,omitempty"`
	Access  string   `json:"access,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`
	Skipped bool     `json:"skipped,omitempty"` // an earlier command has restored it

	Differences []string `json:"differences,omitempty"` // from the original, for people
}

// ResultOf returns the part of a result that the backup determines.
func ResultOf(b backup.Backup, v *backup.Volume) Result {
	return Result{Source: v.Name, Time: b.Stamp(), Series: b.Series, SizeBytes: v.Size, DataBytes: v.DataBytes}
}

// Add makes the job restore a volume of its backup under a name.
func (j *Job) Add(v *backup.Volume, name string) {
	m := &Member{Result: ResultOf(j.Backup, v), source: v, mark: markOf(j.Backup, v)}
	m.Name = name
	m.Group = j.Group
	j.Members = append(j.Members, m)
}

// AddAll makes the job restore all volumes of its backup, with a prefix before their names. If the
// group gets a new name, that is the default prefix.
func (j *Job) AddAll(prefix string) {
	if prefix == "" && j.Group != j.Backup.Group {
		prefix = j.Group + "-"
	}
	for i, v := range j.Backup.Volumes {
		j.Add(&j.Backup.Volumes[i], prefix+v.Name)
	}
}

func (j *Job) names() (names []string) {
	for _, m := range j.Members {
		names = append(names, m.Name)
	}
	return names
}

func (m *Member) differs(format string, args ...any) {
	m.Differences = append(m.Differences, fmt.Sprintf(format, args...))
}

// replacesOriginal reports whether the volume takes the original's place. Otherwise it is a copy.
func (m *Member) replacesOriginal() bool { return m.Name == m.Source }

// mark identifies the contents that a volume was created to receive.
type mark [16]byte

func (m mark) String() string { return hex.EncodeToString(m[:]) }

func hashMark(text string) mark {
	sum := sha256.Sum256([]byte(text))
	return mark(sum[:])
}

// markOf names the run, because a checkpoint is valid only for one manifest.
func markOf(b backup.Backup, v *backup.Volume) mark {
	return hashMark("restore " + v.Serial + " " + b.Series + "/" + b.Run)
}

// legacyMark is the mark of releases without checkpoints. Such a restore starts from scratch.
func legacyMark(v *backup.Volume) mark { return hashMark("restore " + v.Serial + " " + v.Snapshot) }
