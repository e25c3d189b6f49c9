package api

// MaxListedBackups bounds BackupListing.Backups.
const MaxListedBackups = 10_000

// BackupListingOptions select the backups of a repository.
type BackupListingOptions struct {
	Series  string `query:"series" pattern:"^[0-9a-f]{16}$" doc:"List only this series, which is much faster"`
	Refresh bool   `query:"refresh" doc:"Read the repository again. Otherwise a listing is reused for five minutes"`
}

// BackupListing is the contents of a repository, as an agent has read them.
type BackupListing struct {
	Pending bool           `json:"pending" doc:"An agent is reading the repository. Ask again, without refresh"`
	Error   string         `json:"error,omitempty"`
	TimeMs  int64          `json:"time_ms,omitempty" doc:"When the agent has finished"`
	Backups []ListedBackup `json:"backups" doc:"Newest first"`
	Omitted int            `json:"omitted,omitempty" doc:"Older backups that did not fit"`
}

// ListedBackup is one volume of one backup.
type ListedBackup struct {
	Series      string `json:"series"`
	Time        string `json:"time" doc:"Selects it in a restore"`
	Volume      string `json:"volume,omitempty" doc:"Omitted if the backup is unreadable"`
	Group       string `json:"group,omitempty"`
	ClusterName string `json:"cluster_name,omitempty"`
	SizeBytes   uint64 `json:"size_bytes"`
	DataBytes   uint64 `json:"data_bytes"`
	Manual      bool   `json:"manual,omitempty"`
	Expired     bool   `json:"expired,omitempty" doc:"It will be deleted, but can still be restored"`
	Damage      string `json:"damage,omitempty"`
}
