package api

// Op is a change that Client.Run can send. Its route and its entry in the OpenAPI description come
// from the same value.
type Op struct {
	Route   string // a method and a path, in which the names of objects are in braces
	ID      string
	Summary string
}

// The operations that take ActionOptions, and no body.
var (
	OpDetachDisk   = Op{"POST /v1/disks/{id}/detach", "detachDisk", "Take a disk offline, so that it can be moved"}
	OpDismissDisk  = Op{"POST /v1/disks/{id}/dismiss", "dismissDisk", "Clear the bad block count of a disk"}
	OpForgetDisk   = Op{"POST /v1/disks/{id}/forget", "forgetDisk", "Delete the orphaned data on a disk"}
	OpBlockNode    = Op{"POST /v1/nodes/{name}/block", "blockNode", "Lock out the machine of a node permanently"}
	OpRevokeToken  = Op{"DELETE /v1/tokens/{name}", "deleteToken", "Revoke a token"}
	OpRevokeInvite = Op{"DELETE /v1/invitations/{id}", "revokeInvitation", "Revoke an invitation"}
	OpUnexport     = Op{"DELETE /v1/volumes/{name}/snapshots/{snapshot}/export", "unexportSnapshot",
		"Unexport a snapshot"}
)

// The operations that take neither options nor a body.
var (
	OpAttachDisk = Op{"POST /v1/disks/{id}/attach", "attachDisk", "Use a disk on the node that gets the request"}
	OpRekeyNode  = Op{"POST /v1/nodes/{name}/rekey", "rekeyNode", "Rotate the key of the node that gets the request"}

	OpPreviewShelfRetirement = Op{"POST /v1/shelves/{number}/retirement/dry-run", "previewShelfRetirement",
		"Check the retirement of a shelf"}
)

// OpClearReservation takes ClearReservationOptions.
var OpClearReservation = Op{"DELETE /v1/volumes/{name}/reservation", "clearReservation",
	"Clear the NVMe reservation and all registrations"}

// OpWiden takes a WidenSpec.
var OpWiden = Op{"POST /v1/volumes/{name}/widen", "widenVolume", "Raise the queue depth that AoE hosts can use"}

// WidenSpec says from how many MAC addresses a volume is served.
type WidenSpec struct {
	MACs uint8 `json:"macs,omitempty" doc:"On each SAN path. The default is as many as a new volume has"`
}

// OpSetJoinSecret takes a JoinSecretSpec.
var OpSetJoinSecret = Op{"PUT /v1/join-secret", "setJoinSecret", "Set or replace the cluster's join secret"}

// JoinSecretSpec is a secret that admits any number of machines, until its invitation is revoked.
type JoinSecretSpec struct {
	Secret string `json:"secret"`
}

// OpUpdateMigrations takes ActionOptions and a MigrationsUpdate.
var OpUpdateMigrations = Op{"PATCH /v1/migrations", "updateMigrations", "Change how data migrations run"}

// MigrationsUpdate changes the settings of all data migrations. Omitted ones are kept.
type MigrationsUpdate struct {
	Paused    *bool  `json:"paused,omitempty"`
	Fast      *bool  `json:"fast,omitempty" doc:"Run the current migrations at full speed"`
	Rebalance *bool  `json:"rebalance,omitempty" doc:"Rebalance automatically, and start now"`
	Priority  string `json:"priority,omitempty" enum:"hosts,balanced,redundancy" doc:"Against host I/O"`
}
