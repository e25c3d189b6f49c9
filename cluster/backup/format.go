// Package backup reads and writes backup repositories, in a directory or on S3. It needs no
// cluster: a Source supplies the blocks, and the caller numbers and commits the runs.
//
// Start with format.go, then plan.go, run.go and restore.go. errors.go classifies failures, and
// retry.go repeats requests. Package restore creates volumes. docs/reference/backup.md describes
// the format, and docs/dev/backup.md has the rules, which comments cite as B2, B3 and so on.
package backup

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Version is the format that this release writes. Readers ignore unknown JSON keys, so the version
// must rise with any change that an older release could misread, including a new kind of object.
const Version = 1

// BlockBytes is the unit of a backup. A volume's last block is padded with zeros.
const BlockBytes = 4096

// Limits of the format. They bound the memory that a reader needs.
const (
	partBlocksMax  = 8192
	partBytesMax   = 40 << 20 // with tar headers
	indexPartsMax  = 1024
	backupPartsMax = 100 << 40 / (partBlocksMax * BlockBytes) // so that the manifest fits jsonBytesMax
	jsonBytesMax   = 256 << 20
	volumeBytesMax = 1 << 57 // AoE addresses 2^48 sectors
)

const (
	markerName    = "clade-repository"
	damagedSuffix = ".damaged" // names the note that Verify leaves beside a bad object
)

// The causes of errors that callers may tell apart.
var (
	ErrWrongKey     = errors.New("wrong key")
	ErrCredentials  = errors.New("the S3 server rejected the credentials")
	ErrDenied       = errors.New("the S3 server denied the request")
	ErrFull         = errors.New("the repository is full")
	ErrNoRepository = errors.New("no backup repository")
	ErrDamaged      = errors.New("damaged")
	ErrLocked       = errors.New("protected by object lock")
	ErrNewer        = errors.New("written by a newer release of Clade")
	ErrDiverged     = errors.New("the series does not match the cluster's record")
	ErrNoBase       = errors.New("the last backup's snapshot is not available")
)

// Manifest describes one backup. It is stored as SERIES/RUN/manifest.
type Manifest struct {
	Version     int       `json:"version"`
	Series      string    `json:"series"`
	Run         string    `json:"run"`
	Cluster     string    `json:"cluster"`
	Ancestors   []string  `json:"ancestors,omitempty"` // the cluster's ids before recoveries
	ClusterName string    `json:"cluster_name,omitempty"`
	Group       string    `json:"group,omitempty"`
	Time        time.Time `json:"time"` // of the snapshot
	Manual      bool      `json:"manual,omitempty"`
	Volumes     []Volume  `json:"volumes"`

	Site *SiteSettings `json:"site,omitempty"` // nil in backups of the format's first release

	// Retained lists the backups to keep, oldest first. The last entry is this backup. It names an
	// earlier run if this manifest only repeats that run's, to record a deletion.
	Retained    []Retained `json:"retained,omitempty"`
	LockedUntil time.Time  `json:"locked_until,omitzero"` // holds for all backups that have not expired

	// WriterVersion lets a later release add keys that readers may ignore, but writers must keep.
	// A release with a lower Version restores the series, but does not continue it.
	WriterVersion int `json:"writer_version,omitempty"`
}

// Retained is a backup whose objects must not be deleted.
type Retained struct {
	Run     string    `json:"run"`
	Time    time.Time `json:"time"`
	Manual  bool      `json:"manual,omitempty"`
	Final   bool      `json:"final,omitempty"` // the last backup of a volume that has left the group
	Damaged bool      `json:"damaged,omitempty"`
	Expired time.Time `json:"expired,omitzero"`
}

// Volume is one volume of a backup. Writing all its parts in order, over zeros, yields its image.
type Volume struct {
	Name      string            `json:"name"`
	Serial    string            `json:"serial"`
	Group     string            `json:"group,omitempty"` // also if it was backed up alone
	Snapshot  string            `json:"snapshot"`
	Size      uint64            `json:"size"`
	DataBytes uint64            `json:"data_bytes"` // in blocks that are not all zeros
	Settings  Settings          `json:"settings"`
	Labels    map[string]string `json:"labels,omitempty"`
	Layers    []Layer           `json:"layers"` // oldest first
}

// Layer is an index, and those of its parts that a backup uses. They have no block in common.
type Layer struct {
	Index Object   `json:"index"`
	Parts []Object `json:"parts"`
}

// Object refers to a stored object.
type Object struct {
	Name  string `json:"name"` // RUN/FILE, relative to the series
	Bytes int64  `json:"bytes"`
}

// index says which blocks some parts hold, so that planning downloads no data.
type index struct {
	Serial   string `json:"serial"`
	Snapshot string `json:"snapshot"`
	Parts    []part `json:"parts"` // by rising block
}

// part describes a tar file. Its entries are named BLOCK+COUNT, and an empty one stands for zeros.
type part struct {
	Object
	Data  extents `json:"data,omitempty"`
	Zeros extents `json:"zeros,omitempty"`
}

var (
	seriesPattern = regexp.MustCompile(`^[0-9a-f]{8,64}$`)
	runPattern    = regexp.MustCompile(`^[0-9]{10}-[0-9a-f]{16}$`)
	filePattern   = regexp.MustCompile(`^(part|index)-[0-9]{6,10}$`)
)

func randomID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// newRun names a run. The random suffix keeps a reused number from overwriting objects.
func newRun(number uint64) string { return fmt.Sprintf("%010d-%s", number, randomID()) }

// splitName takes RUN or RUN/FILE apart. The number is 0 if the name belongs to no run.
func splitName(name string) (run string, number uint64, file string) {
	run, file, _ = strings.Cut(name, "/")
	if runPattern.MatchString(run) {
		number, _ = strconv.ParseUint(run[:10], 10, 64)
	}
	return run, number, file
}

func manifestName(run string) string { return run + "/manifest" }

func (o Object) valid() bool {
	_, number, file := splitName(o.Name)
	return number != 0 && filePattern.MatchString(file) && o.Bytes > 0
}

// objects returns the indexes and parts that the backup needs.
func (m *Manifest) objects() (all []Object) {
	for _, v := range m.Volumes {
		for _, layer := range v.Layers {
			all = append(append(all, layer.Index), layer.Parts...)
		}
	}
	return all
}

// origin returns the run that took the backup.
func (m *Manifest) origin() string { return m.Retained[len(m.Retained)-1].Run }

func (m *Manifest) check() error {
	if m.Version != Version || len(m.Volumes) == 0 || len(m.Retained) == 0 {
		return errors.New("it is not a manifest")
	}
	for _, v := range m.Volumes {
		if v.Size == 0 || v.Size > volumeBytesMax {
			return fmt.Errorf("invalid volume size %d", v.Size)
		}
	}
	for _, kept := range m.Retained {
		if !runPattern.MatchString(kept.Run) {
			return fmt.Errorf("invalid run %q", kept.Run)
		}
	}
	for _, o := range m.objects() {
		if !o.valid() {
			return fmt.Errorf("invalid object %q", o.Name)
		}
	}
	return nil
}

func (x *index) check() error {
	if len(x.Parts) > indexPartsMax {
		return errors.New("it has too many parts")
	}
	var next uint64
	for _, p := range x.Parts {
		if !p.valid() || !p.Data.valid() || !p.Zeros.valid() {
			return fmt.Errorf("invalid part %q", p.Name)
		}
		all := p.blocks()
		if all.IsEmpty() || all.Minimum() < next {
			return fmt.Errorf("part %q is out of order", p.Name)
		}
		next = all.Maximum() + 1
	}
	return nil
}

func (p part) blocks() *blockSet {
	all := p.Data.set()
	all.Or(p.Zeros.set())
	return all
}
