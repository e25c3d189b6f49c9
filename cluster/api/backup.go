package api

// BackupRepository is a bucket or a directory that holds backups.
type BackupRepository struct {
	Name      string  `json:"name"`
	URL       string  `json:"url" doc:"s3://BUCKET/DIRECTORY, or an absolute path"`
	Endpoint  string  `json:"endpoint,omitempty" doc:"URL of the S3 server"`
	Region    string  `json:"region,omitempty"`
	CACert    string  `json:"ca_cert,omitempty" doc:"Certificates to trust, in PEM format"`
	LockDays  uint16  `json:"lock_days,omitempty" doc:"Objects are locked for this long"`
	MBps      float64 `json:"mbps,omitempty" doc:"Rate limit of each agent, in 1,000,000 bytes per second"`
	ReadOnly  bool    `json:"read_only"`
	Suspended bool    `json:"suspended" doc:"The cluster was recovered, and writes nothing until it is resumed"`
	Error     string  `json:"error,omitempty" doc:"Why an agent could not use it since the last run began"`
	ErrorMs   int64   `json:"error_ms,omitempty"`
	Outage    bool    `json:"outage,omitempty" doc:"The error may pass without an operator"`

	ID            string  `json:"id,omitempty" doc:"Agents refuse any other repository at the URL"`
	Proxy         string  `json:"proxy,omitempty" doc:"URL of an HTTP proxy, without its password; or none"`
	Addressing    string  `json:"addressing,omitempty" doc:"S3 addressing style: path or virtual"`
	VerifyPercent float64 `json:"verify_percent" doc:"The share of the stored data that is read daily"`
}

// BackupRepositoryCheck says whether one agent can use a repository with its present settings.
type BackupRepositoryCheck struct {
	Node  string `json:"node" doc:"The node that the agent talks to"`
	Host  string `json:"host" doc:"The machine that the agent runs on"`
	Done  bool   `json:"done"`
	Error string `json:"error,omitempty"`
}

// BackupSecrets are the key and the credentials of a repository.
type BackupSecrets struct {
	Key       string `json:"key" doc:"The age identity"`
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
	Proxy     string `json:"proxy,omitempty"`
}

// BackupRepositorySpec registers a repository that "clade backup repository add" has initialized.
type BackupRepositorySpec struct {
	Name     string                 `json:"name"`
	URL      string                 `json:"url" maxLength:"1024"`
	Key      string                 `json:"key" maxLength:"1024" doc:"The age identity"`
	Settings BackupRepositoryUpdate `json:"settings,omitzero"`
	DryRun   bool                   `json:"dry_run,omitempty" doc:"Only check the request"`
}

// BackupRepositoryUpdate lists changes to a repository. Omitted properties keep their values.
type BackupRepositoryUpdate struct {
	Endpoint  *string  `json:"endpoint,omitempty" maxLength:"1024"`
	Region    *string  `json:"region,omitempty" maxLength:"64"`
	CACert    *string  `json:"ca_cert,omitempty" maxLength:"16384"`
	AccessKey *string  `json:"access_key,omitempty" maxLength:"1024"`
	SecretKey *string  `json:"secret_key,omitempty" maxLength:"1024"`
	LockDays  *uint16  `json:"lock_days,omitempty"`
	MBps      *float64 `json:"mbps,omitempty" minimum:"0" maximum:"1000000" doc:"0 removes the limit"`
	ReadOnly  *bool    `json:"read_only,omitempty"`
	Resume    bool     `json:"resume,omitempty" doc:"End the suspension after a recovery"`

	ID            *string  `json:"id,omitempty" maxLength:"64"`
	Proxy         *string  `json:"proxy,omitempty" maxLength:"1024" doc:"A URL, or none. Empty: as HTTPS_PROXY says"`
	Addressing    *string  `json:"addressing,omitempty" doc:"auto, path or virtual"`
	VerifyPercent *float64 `json:"verify_percent,omitempty" minimum:"0" maximum:"100"`
}

// BackupKeep says how many backups a schedule keeps. One is taken in each shortest period.
type BackupKeep struct {
	Hourly  uint16 `json:"hourly,omitempty"`
	Daily   uint16 `json:"daily,omitempty"`
	Weekly  uint16 `json:"weekly,omitempty"`
	Monthly uint16 `json:"monthly,omitempty"`
}

// BackupSchedule backs up exactly one of: a volume, a group, the volumes with a label, or all.
type BackupSchedule struct {
	Repository string     `json:"repository"`
	Volume     string     `json:"volume,omitempty"`
	Group      string     `json:"group,omitempty"`
	Label      string     `json:"label,omitempty" doc:"KEY=VALUE or KEY. A matching volume selects its whole group"`
	All        bool       `json:"all,omitempty"`
	Keep       BackupKeep `json:"keep" doc:"Without counts, the schedule is removed"`
	Start      string     `json:"start,omitempty" doc:"HH:MM, when backups start. Default: 00:00"`
	Timezone   string     `json:"timezone,omitempty" doc:"IANA time zone of the start and the periods. Default: UTC"`
}

// BackupSeries describes the backups of one volume or group in one repository.
type BackupSeries struct {
	ID         string     `json:"id" doc:"Its directory in the repository. Empty until an agent has seen it"`
	Repository string     `json:"repository"`
	Volume     string     `json:"volume,omitempty"`
	Group      string     `json:"group,omitempty"`
	Keep       BackupKeep `json:"keep" doc:"The highest counts of its schedules"`
	Backups    int        `json:"backups" doc:"How many backups it retains"`

	LastMs        int64  `json:"last_ms" doc:"The time of the newest backup's snapshot; 0 if there is none"`
	LastRun       string `json:"last_run,omitempty"`
	ReadBytes     uint64 `json:"read_bytes" doc:"For the newest backup"`
	UploadedBytes uint64 `json:"uploaded_bytes" doc:"For the newest backup"`
	Full          bool   `json:"full" doc:"The newest backup is not incremental"`

	Overdue bool           `json:"overdue"`
	Damage  BackupDamage   `json:"damage"`
	Paused  string         `json:"paused,omitempty" doc:"Why no backup can be taken now"`
	Error   string         `json:"error,omitempty" doc:"Why the last attempt has failed"`
	Running *BackupRun     `json:"running,omitempty"`
	Request *BackupRequest `json:"request,omitempty" doc:"The last run that an operator has asked for"`

	Restoring bool   `json:"restoring,omitempty" doc:"A restore has pinned a backup, so none is deleted"`
	Queued    bool   `json:"queued,omitempty" doc:"A backup is waiting for others of a similar size"`
	Idle      bool   `json:"idle,omitempty" doc:"The cluster verifies the series, but does not continue it"`
	Start     string `json:"start,omitempty" doc:"HH:MM"`
	Timezone  string `json:"timezone,omitempty" doc:"IANA time zone of the start and the periods. Default: UTC"`

	VerifiedMs   int64  `json:"verified_ms,omitempty" doc:"When a verification last ended without an error"`
	VerifyError  string `json:"verify_error,omitempty" doc:"Why the backups cannot be verified"`
	Acknowledged int    `json:"acknowledged,omitempty" doc:"Damaged backups that status no longer reports"`
	Lost         int    `json:"lost,omitempty" doc:"Damaged or missing backups of the series that this one replaces"`
}

// BackupDamage is the result of a verification.
type BackupDamage struct {
	Backups int  `json:"backups" minimum:"0" doc:"How many backups cannot be restored completely"`
	Newest  bool `json:"newest" doc:"The newest is one of them, so an agent takes another"`
}

// BackupRun is what an agent is doing.
type BackupRun struct {
	Kind       string `json:"kind,omitempty" doc:"scheduled, manual, delete, verify or reclaim"`
	Node       string `json:"node" doc:"The node that the agent talks to"`
	DoneBytes  uint64 `json:"done_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	Waiting    string `json:"waiting,omitempty" doc:"The outage that the agent is waiting out"`
}

// BackupRequest is the progress of a BackupSpec.
type BackupRequest struct {
	ID    uint64 `json:"id"`
	Begun bool   `json:"begun"`
	Ended bool   `json:"ended"`
	Error string `json:"error,omitempty"`
}

// BackupSpec asks an agent to back up a volume or a group, or to delete one of its backups.
type BackupSpec struct {
	Repository string `json:"repository"`
	Volume     string `json:"volume,omitempty"`
	Group      string `json:"group,omitempty"`
	Full       bool   `json:"full,omitempty" doc:"Upload all data again"`
	Delete     string `json:"delete,omitempty" doc:"Instead of taking a backup, delete the backup of this run"`
	DryRun     bool   `json:"dry_run,omitempty" doc:"Only check the request"`
}

// BackupSeriesUpdate is what a program that reads a repository tells the cluster.
type BackupSeriesUpdate struct {
	Pin    string        `json:"pin,omitempty" doc:"Keep this run for the next 24 hours, for a restore"`
	Unpin  string        `json:"unpin,omitempty"`
	Damage *BackupDamage `json:"damage,omitempty"`
	Cancel uint64        `json:"cancel,omitempty" doc:"Withdraw the request with this id, unless it has begun"`

	Partial     bool `json:"partial,omitempty" doc:"The damage was found without reading all objects"`
	Acknowledge bool `json:"acknowledge,omitempty" doc:"Stop reporting the known damage"`
}

// BackupRestoreSpec asks an agent to restore a backup into a new volume or group.
type BackupRestoreSpec struct {
	Repository string `json:"repository"`
	Volume     string `json:"volume,omitempty" doc:"The volume that was backed up. It need not exist any more"`
	Series     string `json:"series,omitempty" doc:"Needed if several series have a volume of that name"`
	Time       string `json:"time,omitempty" doc:"As clade backup list shows it. Default: the newest backup"`
	Name       string `json:"name" doc:"Of the new volume or group"`
	Group      string `json:"group,omitempty" doc:"Instead of a volume. If renamed, its members become NAME-MEMBER"`
}

// BackupRestore is the progress of a BackupRestoreSpec.
type BackupRestore struct {
	ID         uint64     `json:"id"`
	Repository string     `json:"repository"`
	Volume     string     `json:"volume" doc:"Empty for a group"`
	Group      string     `json:"group,omitempty"`
	Name       string     `json:"name"`
	Time       string     `json:"time,omitempty" doc:"Of the backup, once an agent has chosen it"`
	CreatedMs  int64      `json:"created_ms"`
	Running    *BackupRun `json:"running,omitempty"`
	Ended      bool       `json:"ended"`
	Error      string     `json:"error,omitempty"`
}

// BackupAgents describes the backup agents of the node that responds.
type BackupAgents struct {
	Connected int   `json:"connected" doc:"How many have asked this node for work in the last seconds"`
	NowMs     int64 `json:"now_ms,omitempty" doc:"The time by which the cluster dates backups"`

	Clock *ClockHistory `json:"clock,omitempty" doc:"Present if that time has jumped, or is in doubt"`
}

// ClockHistory says how much of the cluster's time does not count for the age of a backup.
type ClockHistory struct {
	DoubtMs int64       `json:"doubt_ms" doc:"By how much the nodes' clocks differ, if neither side is a majority"`
	Jumps   []ClockJump `json:"jumps"`
}

// ClockJump is a step of the cluster's time.
type ClockJump struct {
	AtMs      int64 `json:"at_ms"`
	SkippedMs int64 `json:"skipped_ms" doc:"0 if the clock went back"`
	Steps     int   `json:"steps" doc:"How many steps it sums up; 0 for a time in which the node did not run"`
}
