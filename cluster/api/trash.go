package api

// Trash describes a deleted volume that can still be undeleted.
type Trash struct {
	Name          string `json:"name" doc:"The name that the volume had"`
	PeriodSeconds int64  `json:"period_seconds"`
	ExpiresMs     int64  `json:"expires_ms,omitempty" doc:"Unix time. Omitted until the period has started"`
	NeededBy      string `json:"needed_by,omitempty" doc:"What keeps the volume beyond that time"`
}

// UndeleteSpec describes how a volume returns from the trash.
type UndeleteSpec struct {
	Name string `json:"name,omitempty" maxLength:"255" doc:"Default: the name that it had"`
}

// Values of Settings.TrashPeriod and VolumeUpdate.TrashPeriod, besides a duration such as 7d.
const (
	TrashOff     = "off"     // a deletion is permanent immediately
	TrashDefault = "default" // the volume uses the cluster's period
)
