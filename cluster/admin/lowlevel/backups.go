package lowlevel

import (
	"encoding/json"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid/clustertime"
)

// The routes of backup agents. They are not meant for scripts.
const (
	// PathBackupWork takes a BackupPoll, and returns BackupWork.
	PathBackupWork = "/v1/backup-agent/work"
	// PathBackupReport takes a BackupReport. If that begins or admits a run, it returns the row.
	PathBackupReport = "/v1/backup-agent/report"
	// PathBackupSet takes a membership.RunRef. It returns BackupSets, after taking the run's set if
	// necessary.
	PathBackupSet = "/v1/backup-agent/set"
	// PathBackupListing takes a ListingPage.
	PathBackupListing = "/v1/backup-agent/listing"
	// PathBackupSecrets returns the api.BackupSecrets of the parameter "repository". Only the unix
	// socket serves it (B24).
	PathBackupSecrets = "/v1/backup-agent/secrets"
)

// BackupPoll asks for work, and tells the node that the agent is alive.
type BackupPoll struct {
	Agent   string   `json:"agent"`
	Host    string   `json:"host,omitempty"`
	Running []string `json:"running,omitempty"` // ids of its series and restores
	Request uint64   `json:"request,omitempty"` // the agent is a command, and serves only this request
}

// BackupWork is what an agent may claim now, the most urgent first.
type BackupWork struct {
	Cluster     string                     `json:"cluster"`
	Ancestors   []string                   `json:"ancestors,omitempty"` // its ids before recoveries
	ClusterName string                     `json:"cluster_name"`
	Versions    map[string]uint64          `json:"versions,omitempty"` // of all repositories
	Runs        []DueRun                   `json:"runs,omitempty"`
	Restores    []membership.BackupRestore `json:"restores,omitempty"`

	Listings     []ListingJob      `json:"listings,omitempty"`
	FeatureLevel int               `json:"feature_level,omitempty"`
	Clock        clustertime.Clock `json:"clock,omitzero"`
	// Checks has the agent's last check, or nil, for each repository that it has yet to pass.
	Checks map[string]*membership.AgentCheck `json:"checks,omitempty"`
}

// DueRun is a series that needs a run.
type DueRun struct {
	Series *membership.Series `json:"series"`
	Kind   membership.RunKind `json:"kind"`
	Name   string             `json:"name"`             // of its volume or group
	Slices int                `json:"slices,omitempty"` // that a verification reads
}

// BackupSets are the sets that a run compares.
type BackupSets struct {
	Pending *membership.Set `json:"pending"`
	Base    *membership.Set `json:"base,omitempty"`
}

// BackupReport is a command of an agent. The node stamps it with its own time.
type BackupReport struct {
	Type string          `json:"type"`
	Body json.RawMessage `json:"body"`
}

// ListingJob asks an agent for the backups in a repository, or in one of its series.
type ListingJob struct {
	ID         string `json:"id"`
	Repository string `json:"repository"`
	Series     string `json:"series,omitempty"`
}

// ListingPage is a part of the result of a ListingJob. All parts but the last are pending.
type ListingPage struct {
	ID     string `json:"id"`
	Offset int    `json:"offset"` // how many backups the earlier pages have
	api.BackupListing
}
