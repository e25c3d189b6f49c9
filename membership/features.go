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

// The capabilities, by level. Up to MinServingLevel, only those are exported that other packages
// need while a cluster is outdated, or to recognize a node that was reverted.
const (
	capBase Capability = MinFeatureLevel

	capGiveUp       Capability = 2 // DiskReplace.GiveUp, Volume.GivenUp
	capAttachLabels Capability = 2 // DiskAttach.Label

	capGrow   Capability = 3 // Grow, Grown, Volume.Growth
	capSpares Capability = 3 // UseSpare, Disk.Former

	capFitPlacement Capability = 4 // failure domains are ranked by how many shards fit in them
	capGrowFrom     Capability = 5 // Grow.FromBytes
	capMACs         Capability = 6 // Identity.MACs, Widen

	CapKeys        Capability = 7 // nodes are known by their public keys, and join by invitation
	capTokens      Capability = 7 // tokens of the admin API
	capAuditLog    Capability = 7 // Note
	CapRecovery    Capability = 7 // on-disk in-sync lists, Force, orphaned data
	capSiteOff     Capability = 7 // Handoff.Rest
	capLargeDedupe Capability = 7 // a larger table of recent control requests

	capFormat3       Capability = 8 // disk format 3
	capRepairCounts  Capability = 8 // Disk.Repairs
	capDedupeQuota   Capability = 8 // each host has a quota in the table of control requests
	capRecoveryIndex Capability = 8 // Recoveries.LastApplied

	capFormat4   Capability = 9 // disk format 4
	capMigration Capability = 9 // shards move between disks, and volumes change their layout
	capSnapshots Capability = 9 // snapshots and thin volumes
	capMachines  Capability = 9 // Node.Machine, DomainMachine
	capHosts     Capability = 9 // hosts and attachments
	capLimits    Capability = 9 // QoS limits

	capDiscardCopy     Capability = 10 // unfinished copies can be discarded, and scheduled snapshots kept
	capMachineSpread   Capability = 10 // every placement spreads an extent's shards over machines
	capRename          Capability = 10 // VolumeRename
	capRebuildPriority Capability = 10 // SetRebuildPriority
	capReplication     Capability = 10 // ReplicationEdit, State.Replication, roles in block maps
	capLabels          Capability = 10 // SetLabels, Volume.Labels
	capBarrier         Capability = 10 // Barrier
	capClones          Capability = 10 // Clone, Flatten, Flattened, SkipVolumeID, Volume.Origin

	capDiskHardware     Capability = 11 // DiskIdentify, Disk.Hardware
	capCreateOptions    Capability = 11 // Create.Hosts, Create.Open, Create.Chosen, SetDefaultAccess
	capDrainedPlacement Capability = 11 // new extents go to drained nodes if they have to
	capUninvite         Capability = 11 // NodeUninvite
	capFollowPrimary    Capability = 11 // replicas follow the name and labels of their primary
	capShelves          Capability = 11 // further shelves, and up to 4,096 volumes
	capClasses          Capability = 11 // disks and volumes have a class
	capRacks            Capability = 11 // machines have a rack, which is a failure domain
	capGroups           Capability = 11 // volume groups and their snapshot sets

	capRackTolerance Capability = 12 // Node.NeedsRack, Choice.SurvivedRack
	capJumboFrames   Capability = 12 // SetJumboFrames
	capOwnClass      Capability = 12 // a replacement of another kind keeps its class
	capDefaultClass  Capability = 12 // SetDefaultClass
	capEndedLinks    Capability = 12 // Replication.Ended
	capRegroup       Capability = 12 // ReplicationEdit.Members
	capLostRows      Capability = 12 // raid.CmdLost
	capWatermarks    Capability = 12 // raid.Watermark
	capRooms         Capability = 12 // State.Rooms, PreferRack, SetWinner
	capLargeExtents  Capability = 12 // volumes above 4 TiB get larger extents
	capHardDiskMACs  Capability = 12 // volumes on hard disks get more MACs
	capGrowOnMissing Capability = 12 // a pool also grows on its disks that a recovery has not found
	capRewind        Capability = 12 // Force.Rewind
	capBackups       Capability = 12 // Groups.Backups, SetBackup
	capFoundDisks    Capability = 12 // a disk that a recovery has missed may return beside other shards
	capNVMe          Capability = 12 // Host.NVMe, VolumeAttach.NVMe, NodeListeners

	capJoinSecret  Capability = 13 // Invite.Reusable
	capDrainScopes Capability = 13 // Node.Drains
	capDefragment  Capability = 13 // volumes are defragmented; SetAutoDefragment
	capPhysical4K  Capability = 13 // Identity.Physical4K
	capStrict      Capability = 13 // SetStrict, SetDefaultStrict, Create.NotStrict
	capOldKeys     Capability = 13 // Host.OldKeys, HostAdd.Revoke
	capRewindPins  Capability = 13 // a rewind pins the origin of a flattened clone again
	capBackupCare  Capability = 13 // idle series, lanes, start times, ids and checks of repositories

	capGrowSeparating Capability = 14 // a pool grows before its volume has reached its failure domain

	capReservations Capability = 14 // Reserve, ClearReservation, Rollback.Demotes, Access.Reservation

	capStopWait     Capability = 14 // NodeStop, Node.Stop
	capGroupRestore Capability = 14 // BackupRestore.Group
	capKeyExpiry    Capability = 14 // HostKeysExpire
	CapReplace      Capability = 14 // NodeReplace, Node.Blocked, SetDraining.Stopping
	capAwaitNodes   Capability = 14 // AwaitNodes
	capAddressSwap  Capability = 14 // NodeBoot may take the address of a node that is down
	capMounted      Capability = 14 // the commands that implement Mount; Fingerprints

	capCommitFloors  Capability = 15 // Raft records the volumes' commit points
	CapHistories     Capability = 15 // nodes compare their committed histories
	capFenceEvidence Capability = 15 // reservations remember preempted hosts; corrections to Replace
	capFenceTokens   Capability = 15 // tokens that are limited to fencing
	capDuties        Capability = 15 // nodes record which optional services they run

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
	case s.Has(capFormat4):
		return 4
	case s.Has(capFormat3):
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
