package membership

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// commands is the only list of all commands: their names in the Raft log and the admin API, who may
// propose them, and whether they grant access. Most may be proposed only by the code that has
// verified their premise: a NodeDead without proof of death, for example, would let two nodes serve
// a volume. A new command needs a row here, and a feature level if the previous release does not
// know it.
var commands = byName(
	operators[ClusterInit]("cluster_init"),
	operators[NodeJoin]("node_join"),
	operators[NodeInvite]("node_invite"),
	core[NodeUninvite]("node_uninvite"),
	operators[NodeKey]("node_key"),
	operators[NodeLeave]("node_leave"),
	core[NodeReplace]("node_replace"),
	core[SignLedger]("sign_ledger"),
	core[AwaitNodes]("await_nodes"),
	core[NodeRemove]("node_remove"),
	core[NodeBoot]("node_boot"),
	core[NodeMachine]("node_machine"),
	core[NodeListeners]("node_listeners"),
	core[NodeDuties]("node_duties"),
	core[NodeStop]("node_stop"),
	core[NodeDead]("node_dead"),
	core[NodeRevoke]("node_revoke"),
	operators[SetDraining]("set_draining"),
	operators[SetRack]("set_rack"),
	operators[PreferRack]("prefer_rack"),
	core[SetWinner]("set_winner"),

	operators[DiskAdd]("disk_add"),
	operators[DiskAttach]("disk_attach"),
	operators[DiskReplace]("disk_replace"),
	core[UseSpare]("use_spare"),
	operators[DiskSetState]("disk_state"),
	operators[DiskRemove]("disk_remove"),
	core[DiskOrphans]("disk_keeps"),
	operators[DiskForget]("disk_forget"),
	core[DiskRepaired]("disk_repaired"),
	core[DiskIdentify]("disk_identify"),
	operators[DiskDismiss]("disk_dismiss"),
	operators[DiskSetClass]("disk_class"),

	operators[Create]("create"),
	operators[Grow]("grow"),
	core[Grown]("grown"),
	core[GrowPool]("grow_pool"),
	core[ShrinkPool]("shrink_pool"),
	core[Rollback]("rollback"),
	operators[Widen]("widen"),
	operators[VolumeRename]("volume_rename"),
	operators[SetDomain]("set_domain"),
	core[Move]("move"),
	core[MoveDrop]("move_drop"),
	operators[DiskEvacuate]("disk_empty"),
	operators[NodeRetire]("node_retire"),
	operators[VolumeMove]("volume_move"),
	operators[SetMoving]("set_moving"),
	operators[SetRebuildPriority]("set_rebuild_priority"),
	core[MovesDone]("moves_done"),
	core[Delete]("delete"),
	operators[SetProtected]("set_protected"),
	operators[SetTrashPeriod]("set_trash_period"),
	core[StartTrashPeriod]("start_trash_period"),
	operators[Undelete]("undelete"),
	operators[Force]("force"),
	core[RaiseFloors]("floors"),
	core[RecordFork]("fork"),
	operators[KeepSide]("keep_side"),
	core[Takeover]("takeover"),
	core[VolumeCommand]("volume"),
	operators[Handoff]("handoff"),
	core[Control]("control"),
	core[ExportSnapshot]("show"),
	core[UnexportSnapshot]("hide"),
	core[Clone]("clone"),
	core[SkipVolumeID]("skip_volume_id"),
	core[Flatten]("flatten"),
	core[Flattened]("flattened"),

	operators[GroupCreate]("group_create"),
	operators[GroupAdd]("group_add"),
	operators[GroupRemove]("group_remove"),
	operators[GroupDelete]("group_delete"),
	operators[GroupSchedule]("group_schedule"),
	nodes[SnapshotRule]("snapshot_rule"),
	operators[GroupClone]("group_clone"),
	core[GroupRollback]("group_rollback"),
	core[MemberRolledBack]("member_rolled_back"),
	core[SetBegin]("set_begin"),
	core[SetCommit]("set_commit"),
	core[SetAbort]("set_abort"),
	core[SetLose]("set_lose"),
	operators[SetDelete]("set_delete"),

	nodes[RepositorySet]("repository_set"),
	nodes[RepositoryRemove]("repository_remove"),
	nodes[BackupSchedule]("backup_schedule"),
	nodes[BackupRequest]("backup_request"),
	nodes[BackupRestore]("backup_restore"),
	nodes[RepositoryFail]("repository_fail"),
	nodes[BackupSync]("backup_sync"),
	nodes[BackupUpdate]("backup_update"),
	nodes[BackupBegin]("backup_begin"),
	nodes[BackupProgress]("backup_progress"),
	nodes[BackupCommit]("backup_commit"),
	nodes[BackupEnd]("backup_end"),
	nodes[BackupAdmit]("backup_admit"),
	nodes[BackupAcknowledge]("backup_acknowledge"),
	nodes[RepositoryCheck]("repository_check"),
	nodes[RestoreProgress]("restore_progress"),

	operators[HostAdd]("host_add"),
	operators[HostRemove]("host_remove"),
	core[HostKeysExpire]("host_keys_expire"),
	operators[VolumeAttach]("attach"),
	operators[VolumeDetach]("detach"),
	core[FirstUse]("first_use"),
	core[Reserve]("reserve"),
	operators[ClearReservation]("clear_reservation"),
	operators[SetDefaultAccess]("set_default_access"),
	operators[SetDefaultClass]("set_default_class"),
	operators[SetDefaultStrict]("set_default_strict"),
	operators[SetStrict]("set_strict"),
	operators[SetLimit]("limit"),
	operators[SetLabels]("labels"),
	operators[Barrier]("barrier"),

	operators[ShelfSeek]("shelf_seek"),
	core[ShelfClaim]("shelf_claim"),
	core[ShelfReady]("shelf_ready"),
	operators[ShelfRetire]("shelf_retire"),
	operators[SetJumboFrames]("set_jumbo_frames"),
	operators[SetAutoDefragment]("set_auto_defragment"),
	operators[SetAutoShelves]("set_auto_shelves"),

	core[VotersBegin]("voters_begin"),
	core[VotersEnd]("voters_end"),
	operators[SetFeatureLevel]("feature_level"),
	operators[TokenCreate]("token_create"),
	operators[TokenRevoke]("token_revoke"),
	core[MountJoinSecret]("mount_join_secret"),
	core[MountToken]("mount_token"),
	core[MountedTokenUsed]("mounted_token_used"),
	nodes[SetAlerts]("set_alerts"),
	nodes[Note]("note"),
	core[ReplicationEdit]("replication"),

	// Reserved names: every replica of this release rejects them.
	row{name: "grow_end"}, row{name: "volume_disk_add"}, row{name: "move_begin"},
	row{name: "move_end"}, row{name: "move_abort"}, row{name: "hist_trim"},
)

// row describes one command.
type row struct {
	name  string
	empty func() Body // nil: this release does not implement it
	by    proposer
}

type proposer uint8

const (
	proposerCore     proposer = iota // only the code that has verified its premise
	proposerNode                     // also a node's process
	proposerOperator                 // also operators
)

// Command is a command that operators may propose.
type Command interface {
	Body
	// Text describes the command for the audit log, in the words of the CLI and with names from s.
	// It contains no secrets.
	Text(s *State) string
}

// operators returns the row of an operator's command. The compiler checks that it has a Text.
func operators[T any, P interface {
	*T
	Command
}](name string) row {
	return row{name: name, empty: func() Body { return P(new(T)) }, by: proposerOperator}
}

func nodes[T any, P interface {
	*T
	Body
}](name string) row {
	return row{name: name, empty: func() Body { return P(new(T)) }, by: proposerNode}
}

func core[T any, P interface {
	*T
	Body
}](name string) row {
	return row{name: name, empty: func() Body { return P(new(T)) }}
}

func byName(rows ...row) map[string]row {
	out := make(map[string]row, len(rows))
	for _, r := range rows {
		out[r.name] = r
	}
	return out
}

// commandNamed returns the row of a command that this release can apply.
func commandNamed(typ string) (row, error) {
	c, known := commands[typ]
	switch {
	case !known:
		return row{}, fmt.Errorf("command type %q: %w", typ, errUnknown)
	case c.empty == nil:
		return row{}, fmt.Errorf("%s: %w", typ, ErrNotRelease)
	}
	return c, nil
}

// ParseCommand parses the JSON of a command that did not come from the Raft log: from an operator,
// or from another node's process.
func ParseCommand(typ string, body []byte) (Body, error) {
	c := commands[typ]
	if c.by == proposerCore {
		return nil, fmt.Errorf("%q is not an administrative command", typ)
	}
	b := c.empty()
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(b)
	if errors.Is(err, io.EOF) {
		err = errors.New("it has no body")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", typ, err)
	}
	return b, nil
}
