package membership

import "fmt"

// The feature level says what every node of a cluster understands (B: L8). A command or snapshot of
// a higher level than MaxFeatureLevel stops this binary. A new cluster starts at the level of the
// binary that creates it. `clade upgrade finish` raises the level: until then, every node can be
// downgraded to the previous release.
const (
	MinFeatureLevel = 1
	MaxFeatureLevel = 17
)

// Capability is a feature that all nodes understand from a certain feature level on. Its value is
// that level, and never changes once it is released.
type Capability int

// The capabilities, by level.
const (
	capBase Capability = MinFeatureLevel

	CapGiveUp       Capability = 2 // DiskReplace.GiveUp, Volume.GivenUp
	CapAttachLabels Capability = 2 // DiskAttach.Label

	CapGrow   Capability = 3 // Grow, Grown, Volume.Growth
	CapSpares Capability = 3 // UseSpare, Disk.Former

	CapFitPlacement Capability = 4 // failure domains are ranked by how many shards fit in them
	CapGrowFrom     Capability = 5 // Grow.FromBytes
	CapMACs         Capability = 6 // Identity.MACs, Widen

	CapKeys        Capability = 7 // nodes are known by their public keys, and join by invitation
	CapTokens      Capability = 7 // tokens of the admin API
	CapAuditLog    Capability = 7 // Note
	CapRecovery    Capability = 7 // on-disk in-sync lists, Force, orphaned data
	CapSiteOff     Capability = 7 // Handoff.Rest
	CapPassFrames  Capability = 7 // during a handoff, the old owner forwards frames to the new one
	CapLargeDedupe Capability = 7 // a larger table of recent control requests

	CapFormat3       Capability = 8 // disk format 3
	CapDatedLists    Capability = 8 // the number of an on-disk in-sync list tells its age
	CapRepairCounts  Capability = 8 // Disk.Repairs
	CapDedupeQuota   Capability = 8 // each host has a quota in the table of control requests
	CapRecoveryIndex Capability = 8 // Recoveries.LastApplied

	CapFormat4     Capability = 9 // disk format 4
	CapMigration   Capability = 9 // shards move between disks, and volumes change their layout
	CapPlacedLists Capability = 9 // an on-disk in-sync list says where the shards are
	CapSnapshots   Capability = 9 // snapshots and thin volumes
	CapMachines    Capability = 9 // Node.Machine, DomainMachine
	CapHosts       Capability = 9 // hosts and attachments
	CapLimits      Capability = 9 // QoS limits

	CapDiscardCopy     Capability = 10 // unfinished copies can be discarded, and scheduled snapshots kept
	CapMachineSpread   Capability = 10 // every placement spreads an extent's shards over machines
	CapRemoteFormat    Capability = 10 // a node can have another one format a device
	CapRename          Capability = 10 // VolumeRename
	CapRebuildPriority Capability = 10 // SetRebuildPriority
	CapReplication     Capability = 10 // ReplicationEdit, State.Replication, roles in block maps
	CapLabels          Capability = 10 // SetLabels, Volume.Labels
	CapBarrier         Capability = 10 // Barrier
	CapClones          Capability = 10 // Clone, Flatten, Flattened, SkipVolumeID, Volume.Origin

	CapEvents           Capability = 11 // a node sends its events to the others, at any level of the cluster
	CapDiskHardware     Capability = 11 // DiskIdentify, Disk.Hardware
	CapCreateOptions    Capability = 11 // Create.Hosts, Create.Open, Create.Chosen, SetDefaultAccess
	CapDrainedPlacement Capability = 11 // new extents go to drained nodes if they have to
	CapDryRun           Capability = 11 // owners honor the dry run of a request about snapshots
	CapBackgroundFetch  Capability = 11 // a clone tells its parent which reads no host waits for
	CapUninvite         Capability = 11 // NodeUninvite
	CapFollowPrimary    Capability = 11 // replicas follow the name and labels of their primary
	CapShelves          Capability = 11 // further shelves, and up to 4,096 volumes
	CapClasses          Capability = 11 // disks and volumes have a class
	CapRacks            Capability = 11 // machines have a rack, which is a failure domain
	CapGroups           Capability = 11 // volume groups and their snapshot sets

	CapRackTolerance Capability = 12 // Node.NeedsRack, Choice.SurvivedRack
	CapJumboFrames   Capability = 12 // SetJumboFrames
	CapOwnClass      Capability = 12 // a replacement of another kind keeps its class
	CapDefaultClass  Capability = 12 // SetDefaultClass
	CapEndedLinks    Capability = 12 // Replication.Ended
	CapRegroup       Capability = 12 // ReplicationEdit.Members
	CapLostRows      Capability = 12 // raid.CmdLost
	CapWatermarks    Capability = 12 // raid.Watermark
	CapRooms         Capability = 12 // State.Rooms, PreferRack, SetWinner
	CapLargeExtents  Capability = 12 // volumes above 4 TiB get larger extents
	CapHardDiskMACs  Capability = 12 // volumes on hard disks get more MACs
	CapGrowOnMissing Capability = 12 // a pool also grows on its disks that a recovery has not found
	CapCreateDryRun  Capability = 12 // nodes can check a Create without proposing it
	CapRewind        Capability = 12 // Force.Rewind
	CapBackups       Capability = 12 // Groups.Backups, SetBackup
	CapFoundDisks    Capability = 12 // a disk that a recovery has missed may return beside other shards
	CapNVMe          Capability = 12 // Host.NVMe, VolumeAttach.NVMe, NodeListeners

	CapJoinSecret  Capability = 13 // Invite.Reusable
	CapDrainScopes Capability = 13 // Node.Drains
	CapMoveRecords Capability = 13 // block maps move a block in several commits
	CapDefragment  Capability = 13 // volumes are defragmented; SetAutoDefragment
	CapPhysical4K  Capability = 13 // Identity.Physical4K
	CapStrict      Capability = 13 // SetStrict, SetDefaultStrict, Create.NotStrict
	CapOldKeys     Capability = 13 // Host.OldKeys, HostAdd.Revoke
	CapRewindPins  Capability = 13 // a rewind pins the origin of a flattened clone again
	CapBackupCare  Capability = 13 // idle series, lanes, start times, ids and checks of repositories

	CapPacedDisks Capability = 14 // raid.TraitPaced

	CapGrowSeparating Capability = 14 // a pool grows before its volume has reached its failure domain

	CapReservations Capability = 14 // Reserve, ClearReservation, Rollback.Demotes, Access.Reservation

	CapStopWait       Capability = 14 // NodeStop, Node.Stop
	CapNamedListeners Capability = 14 // config.toml may have host names in nvme.listen
	CapGroupRestore   Capability = 14 // BackupRestore.Group
	CapKeyExpiry      Capability = 14 // HostKeysExpire
	CapReplace        Capability = 14 // NodeReplace, Node.Blocked, SetDraining.Stopping
	CapAwaitNodes     Capability = 14 // AwaitNodes
	CapAddressSwap    Capability = 14 // NodeBoot may take the address of a node that is down
	CapMounted        Capability = 14 // the commands that implement Mount; Fingerprints

	CapCommitFloors  Capability = 15 // Raft records the volumes' commit points
	CapHistories     Capability = 15 // nodes compare their committed histories
	CapFenceEvidence Capability = 15 // reservations remember preempted hosts; corrections to Replace
	CapFenceTokens   Capability = 15 // tokens that are limited to fencing
	CapDuties        Capability = 15 // nodes record which optional services they run

	CapFormerHosts Capability = 16 // Access.Former
	CapSalvage     Capability = 16 // raid.Volume.Salvage
	CapYield       Capability = 16 // History.Decided: a history that has only added bookkeeping yields
	CapAlerts      Capability = 16 // SetAlerts; nodes share the delivery of alerts

	CapScheduleZones Capability = 16 // schedules have a time zone
	CapGrowDryRun    Capability = 16 // nodes can check a Grow without proposing it
	CapWriteTimes    Capability = 16 // a floor keeps its time until the volume is written to again
	CapDiskSwap      Capability = 16 // DiskAttach.Missing; an attach may exchange the disks of two nodes
	CapTrash         Capability = 16 // Volume.Deletion: protection and the trash
	CapActivatedSize Capability = 16 // Volume.GrownFromBytes

	CapInitialInvite  Capability = 17 // Invite.Initial and Invite.Used
	CapKeepsSnapshots Capability = 17 // the API deletes manual snapshots with their volume only on request

	CapShared     Capability = 17 // Access.Shared, FirstUse; an upgrade closes new volumes
	CapFilled     Capability = 17 // raid.Member.Filled
	CapAutoStrict Capability = 17 // volumes are strict unless all nodes are physical machines
	CapAlertMute  Capability = 17 // all nodes honour a mute of alerts

	CapSnapshotRules Capability = 17 // SnapshotRule; SetSchedule.Monthly and Delete
	CapSeals         Capability = 17 // the tree blocks of a block map identify themselves

	CapOriginSalvages Capability = 17 // Origin.Salvages
	CapSalvageKeeps   Capability = 17 // a salvage leaves a flattened clone independent
	CapErasure        Capability = 17 // nodes report whether they have erased a removed disk's keys
	CapTemporaryOwner Capability = 17 // Handoff.Temporary, Volume.Home
)

// At reports whether a cluster at the given feature level has the capability.
func (c Capability) At(level int) bool { return level >= int(c) }

// Has reports whether all nodes of the cluster understand c.
func (s *State) Has(c Capability) bool { return c.At(s.FeatureLevel) }

// DiskFormat returns the newest disk format that every release can read to which a node may still
// be downgraded.
func (s *State) DiskFormat() uint32 {
	switch {
	case s.Has(CapFormat4):
		return 4
	case s.Has(CapFormat3):
		return 3
	}
	return 2
}

// LevelOf returns the feature level that a command needs, or 0 if every level has the command.
func LevelOf(b Body) int {
	if c, ok := b.(interface{ needs() Capability }); ok {
		return int(c.needs())
	}
	return 0
}

// FitsLevel returns an error if a command must not be proposed at a feature level, because older
// binaries would stop at it (B: L8).
func FitsLevel(b Body, level int) error {
	needs := LevelOf(b)
	if needs <= level {
		return nil
	}
	return fmt.Errorf("this change needs %w %d, the cluster is at %d; "+
		"when all nodes run the new release: clade upgrade finish", ErrFeature, needs, level)
}
