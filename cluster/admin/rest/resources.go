package rest

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// The path parameters of the resource API. huma requires embedded types to be exported.
type (
	// VolumePath names a volume.
	VolumePath struct {
		Name string `path:"name" doc:"The volume's name, its address such as e7.1, or its id as in id:5"`
	}
	// SnapshotPath names a snapshot.
	SnapshotPath struct {
		VolumePath
		Snapshot string `path:"snapshot" doc:"The snapshot's name or id"`
	}
	// AttachmentPath names a volume and a host.
	AttachmentPath struct {
		VolumePath
		Host string `path:"host"`
	}
	// NodePath names a node.
	NodePath struct {
		Name string `path:"name"`
		ID   uint64 `query:"id" doc:"Act only if the node has this id"`
	}
	// DrainPath names a node, or its machine.
	DrainPath struct {
		NodePath
		Machine bool `query:"machine" doc:"Include the other nodes of its machine"`
	}
	// NamePath names a host, a rack, a peer or a token.
	NamePath struct {
		Name string `path:"name"`
	}
	// DiskPath names a disk.
	DiskPath struct {
		ID string `path:"id" doc:"The disk's id or UUID"`
	}
)

func (p NodePath) ref() service.NodeRef { return service.NodeRef(p) }

// Routes returns the routes of the resource API.
func Routes(s *service.Service) []Route {
	r := newRouter()
	r.adviseTrash, r.previews = s.AdviseTrash, previews(s)
	healthRoutes(r, s)
	volumeRoutes(r, s)
	maintenanceRoutes(r, s)
	accessRoutes(r, s)
	snapshotRoutes(r, s)
	cloneRoutes(r, s.Clones)
	defragmentRoutes(r, s)
	settingsRoutes(r, s.Settings)
	shelfRoutes(r, s.Shelves)
	classRoutes(r, s.Classes)
	rackRoutes(r, s.Racks)
	invitationRoutes(r, s)
	peerRoutes(r, s)
	replicationRoutes(r, s)
	groupReplicationRoutes(r, s)
	siteRoutes(r, s.Site())
	eventRoutes(r, s)
	alertRoutes(r, s.Alerts)
	groupRoutes(r, service.NewGroups(s))
	groupSnapshotRoutes(r, service.NewGroups(s))
	repositoryRoutes(r, s.Backups)
	backupRoutes(r, s.Backups)
	hostRoutes(r, s)
	nodeRoutes(r, s)
	diskRoutes(r, s)
	tokenRoutes(r, s)
	operationRoutes(r, s)
	return r.routes
}

var (
	statusVolumeCreated = map[int]string{201: "Created", 200: "It existed already", 202: "The copy continues"}
	statusVolumeUpdated = map[int]string{200: "OK", 202: "The volume continues to grow"}
)

func hasOperation(v *api.Volume, kind string) bool {
	return slices.ContainsFunc(v.Operations, func(op api.Operation) bool { return op.Kind == kind })
}

func volumeRoutes(r *router, s *service.Service) {
	update(r, op{"POST /v1/volumes/{name}/growth/dry-run", "previewGrowth",
		"Check a growth, and describe its effects"}, s.PreviewGrowth)
	handle(r, endpoint{"GET /v1/volumes", "listVolumes", "List the volumes", statusOK},
		func(ctx context.Context, in *api.ListOptions) (int, []api.Volume, error) {
			return ok(s.Volumes(ctx, *in))
		})
	handle(r, endpoint{"POST /v1/volumes", "createVolume",
		"Create a volume, or copy a snapshot into a new one", statusVolumeCreated},
		func(ctx context.Context, in *struct{ Body api.VolumeSpec }) (int, *api.Volume, error) {
			v, isNew, err := s.CreateVolume(ctx, in.Body)
			if err == nil && hasOperation(v, api.KindCopy) {
				return http.StatusAccepted, v, nil
			}
			return created(v, isNew, err)
		})
	named(r, op{"GET /v1/volumes/{name}", "getVolume", "Get a volume"}, s.Volume)
	handle(r, endpoint{"PATCH /v1/volumes/{name}", "updateVolume",
		"Rename, grow, limit, hand off, open or close a volume", statusVolumeUpdated},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.VolumeUpdate
		}) (int, *api.Volume, error) {
			v, err := s.UpdateVolume(ctx, in.Name, in.Body)
			if err == nil && in.Body.SizeBytes != 0 && hasOperation(v, api.KindGrow) {
				return http.StatusAccepted, v, nil
			}
			return ok(v, err)
		})
	handle(r, endpoint{"DELETE /v1/volumes/{name}", "deleteVolume", "Delete a volume and its snapshots", statusDeleted},
		func(ctx context.Context, in *struct {
			VolumePath
			api.DeleteOptions
		}) (int, *api.Result, error) {
			return deleted(s.DeleteVolume(ctx, in.Name, in.DeleteOptions))
		})
	handle(r, endpoint{"POST /v1/volumes/{name}/undelete", "undeleteVolume",
		"Bring a volume back from the trash; it can also be given by the name that it had", statusOK},
		func(ctx context.Context, in *struct {
			VolumePath
			api.ActionOptions
			Body *api.UndeleteSpec
		}) (int, *api.Result, error) {
			return ok(s.UndeleteVolume(ctx, in.Name, *cmp.Or(in.Body, &api.UndeleteSpec{}), in.ActionOptions))
		})
	named(r, op{"GET /v1/volumes/{name}/attachments", "listAttachments",
		"List the hosts that are attached to a volume"}, s.Attachments)
	handle(r, endpoint{"PUT /v1/volumes/{name}/attachments/{host}", "attachVolume", "Attach a host", statusCreated},
		func(ctx context.Context, in *struct {
			AttachmentPath
			api.AttachOptions
		}) (int, *api.Attachment, error) {
			return created(s.Attach(ctx, in.Name, in.Host, in.AttachOptions))
		})
	handle(r, endpoint{"DELETE /v1/volumes/{name}/attachments/{host}", "detachVolume",
		"Detach a host, and wait until it is fenced", statusNoContent},
		func(ctx context.Context, in *struct {
			AttachmentPath
			api.DetachOptions
		}) (int, *api.Result, error) {
			return noContent(s.Detach(ctx, in.Name, in.Host, in.DetachOptions))
		})
}

func accessRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"PATCH /v1/volumes/{name}/access", "changeAccess",
		"Attach or detach several hosts atomically", statusNoContent},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.AccessUpdate
		}) (int, *api.Result, error) {
			return noContent(s.ChangeAccess(ctx, in.Name, in.Body))
		})
	handle(r, op(api.OpClearReservation).with(statusDeleted), func(ctx context.Context, in *struct {
		VolumePath
		api.ClearReservationOptions
	}) (int, *api.Result, error) {
		return deleted(s.ClearReservation(ctx, in.Name, in.ClearReservationOptions))
	})
}

func snapshotRoutes(r *router, s *service.Service) {
	named(r, op{"GET /v1/volumes/{name}/snapshots", "listSnapshots",
		"List a volume's snapshots, oldest first"}, s.Snapshots)
	handle(r, endpoint{"POST /v1/volumes/{name}/snapshots", "createSnapshot", "Create a snapshot", statusCreated},
		func(ctx context.Context, in *struct {
			VolumePath
			Body api.SnapshotSpec
		}) (int, *api.Snapshot, error) {
			return created(s.CreateSnapshot(ctx, in.Name, in.Body))
		})
	handle(r, endpoint{"GET /v1/volumes/{name}/snapshots/{snapshot}", "getSnapshot", "Get a snapshot", statusOK},
		func(ctx context.Context, in *SnapshotPath) (int, *api.Snapshot, error) {
			return ok(s.Snapshot(ctx, in.Name, in.Snapshot))
		})
	handle(r, endpoint{"DELETE /v1/volumes/{name}/snapshots/{snapshot}", "deleteSnapshot",
		"Delete a snapshot", statusDeleted},
		func(ctx context.Context, in *struct {
			SnapshotPath
			api.ActionOptions
		}) (int, *api.Result, error) {
			return deleted(s.DeleteSnapshot(ctx, in.Name, in.Snapshot, in.ActionOptions))
		})
	handle(r, endpoint{"POST /v1/volumes/{name}/snapshots/{snapshot}/rollback", "rollBackVolume",
		"Roll a volume back to a snapshot", statusOK},
		func(ctx context.Context, in *struct {
			SnapshotPath
			api.RollbackOptions
		}) (int, *api.Result, error) {
			return ok(s.Rollback(ctx, in.Name, in.Snapshot, in.RollbackOptions))
		})
	handle(r, endpoint{"PUT /v1/volumes/{name}/snapshots/{snapshot}/export", "exportSnapshot",
		"Export a snapshot read-only", statusOK},
		func(ctx context.Context, in *struct {
			SnapshotPath
			Body *api.ExportSpec
		}) (int, *api.Snapshot, error) {
			return ok(s.Export(ctx, in.Name, in.Snapshot, *cmp.Or(in.Body, &api.ExportSpec{})))
		})
	handle(r, op(api.OpUnexport).with(statusDeleted), func(ctx context.Context, in *struct {
		SnapshotPath
		api.ActionOptions
	}) (int, *api.Result, error) {
		return deleted(s.Unexport(ctx, in.Name, in.Snapshot, in.ActionOptions))
	})
	named(r, op{"GET /v1/volumes/{name}/schedule", "getSchedule", "Get a volume's snapshot schedule"}, s.Schedule)
	update(r, op{"PUT /v1/volumes/{name}/schedule", "setSchedule", "Set a volume's snapshot schedule"}, s.SetSchedule)
	update(r, op{"POST /v1/volumes/{name}/schedule/dry-run", "previewSchedule",
		"Check a volume's new schedule, and describe what it would delete"}, s.PreviewSchedule)
	plain(r, op{"GET /v1/snapshot-schedules", "listSnapshotSchedules",
		"List the snapshot schedules for labels and for all volumes"}, s.SnapshotRules)
	handle(r, endpoint{"POST /v1/snapshot-schedules", "setSnapshotSchedule",
		"Set or remove the snapshot schedule for a label, or for all volumes", statusOK},
		func(ctx context.Context, in *struct {
			api.ActionOptions
			Body api.SnapshotRule
		}) (int, *api.Result, error) {
			return ok(s.SetSnapshotRule(ctx, in.Body, in.ActionOptions))
		})
}

func hostRoutes(r *router, s *service.Service) {
	put := func(ctx context.Context, spec api.HostSpec, replace bool) (int, *api.Host, error) {
		return created(s.PutHost(ctx, spec, replace))
	}
	handle(r, endpoint{"GET /v1/hosts", "listHosts", "List the hosts", statusOK},
		func(ctx context.Context, in *struct {
			Brief bool `query:"brief" doc:"Omit the volumes and connections, so the time does not depend on them"`
		}) (int, []api.Host, error) {
			if in.Brief {
				return ok(s.HostsWithoutVolumes(ctx))
			}
			return ok(s.Hosts(ctx))
		})
	handle(r, endpoint{"POST /v1/hosts", "createHost", "Register a host", statusCreated},
		func(ctx context.Context, in *struct{ Body api.HostSpec }) (int, *api.Host, error) {
			return put(ctx, in.Body, false)
		})
	named(r, op{"GET /v1/hosts/{name}", "getHost", "Get a host"}, s.Host)
	handle(r, endpoint{"PUT /v1/hosts/{name}", "putHost", "Register or change a host", statusCreated},
		func(ctx context.Context, in *struct {
			NamePath
			Body api.HostUpdate
		}) (int, *api.Host, error) {
			return put(ctx, api.HostSpec{Name: in.Name, MACs: in.Body.MACs, NVMe: in.Body.NVMe}, true)
		})
	action(r, op{"DELETE /v1/hosts/{name}", "deleteHost", "Unregister a host"}, s.DeleteHost)
}

func nodeRoutes(r *router, s *service.Service) {
	type nodeAction struct {
		NodePath
		api.ActionOptions
	}
	plain(r, op{"GET /v1/nodes", "listNodes", "List the nodes"}, s.Nodes)
	handle(r, endpoint{"GET /v1/nodes/{name}", "getNode", "Get a node", statusOK},
		func(ctx context.Context, in *NodePath) (int, *api.Node, error) {
			return ok(s.Node(ctx, in.ref()))
		})
	handle(r, endpoint{"DELETE /v1/nodes/{name}", "deleteNode", "Remove a node that holds no data", statusDeleted},
		func(ctx context.Context, in *nodeAction) (int, *api.Result, error) {
			return deleted(s.DeleteNode(ctx, in.ref(), in.ActionOptions))
		})
	handle(r, endpoint{"PUT /v1/nodes/{name}/drain", "drainNode",
		"Hand a node's volumes off to other nodes", statusStarted},
		func(ctx context.Context, in *struct {
			DrainPath
			api.DrainOptions
		}) (int, *api.Result, error) {
			return started(s.Drain(ctx, in.ref(), in.Machine, in.DrainOptions))
		})
	handle(r, endpoint{"DELETE /v1/nodes/{name}/drain", "undrainNode",
		"Let a node serve volumes again", statusNoContent},
		func(ctx context.Context, in *DrainPath) (int, *api.Result, error) {
			return noContent(s.Undrain(ctx, in.ref(), in.Machine))
		})
	handle(r, endpoint{"PUT /v1/nodes/{name}/retirement", "retireNode",
		"Evacuate a node, then remove it", statusStarted},
		func(ctx context.Context, in *nodeAction) (int, *api.Result, error) {
			return started(s.Retire(ctx, in.ref(), in.ActionOptions))
		})
	handle(r, endpoint{"DELETE /v1/nodes/{name}/retirement", "cancelRetirement",
		"Keep a node that is being retired", statusNoContent},
		func(ctx context.Context, in *NodePath) (int, *api.Result, error) {
			return noContent(s.CancelRetirement(ctx, in.ref()))
		})
	handle(r, op(api.OpBlockNode).with(statusOK), func(ctx context.Context, in *nodeAction) (int, *api.Result, error) {
		return ok(s.BlockNode(ctx, in.ref(), in.ActionOptions))
	})
	handle(r, op(api.OpRekeyNode).with(statusOK), func(ctx context.Context, in *NodePath) (int, *api.Result, error) {
		return ok(s.RekeyNode(ctx, in.ref()))
	})
}

func diskRoutes(r *router, s *service.Service) {
	handle(r, endpoint{"GET /v1/capacity", "getCapacity", "Get the cluster's capacity", statusOK},
		func(ctx context.Context, in *api.CapacityOptions) (int, *api.Capacity, error) {
			return ok(s.Capacity(ctx, *in))
		})
	plain(r, op{"GET /v1/disks", "listDisks", "List the disks"}, s.Disks)
	handle(r, endpoint{"GET /v1/disks/candidates", "listDiskCandidates",
		"List the blank devices of all nodes", statusOK},
		func(ctx context.Context, _ *struct{}) (int, *api.DiskCandidates, error) {
			return ok(service.DiskCandidates(ctx, s))
		})
	handle(r, endpoint{"POST /v1/disks", "addDisk", "Format a device as a disk", statusCreated},
		func(ctx context.Context, in *struct{ Body api.DiskSpec }) (int, *api.Disk, error) {
			return created(s.AddDisk(ctx, in.Body))
		})
	named(r, op{"GET /v1/disks/{id}", "getDisk", "Get a disk"}, s.Disk)
	action(r, op{"DELETE /v1/disks/{id}", "deleteDisk", "Remove a disk that holds no data"}, s.DeleteDisk)
	handle(r, endpoint{"POST /v1/disks/{id}/replace", "replaceDisk",
		"Replace a disk with a device", statusStarted},
		func(ctx context.Context, in *struct {
			DiskPath
			api.ActionOptions
			Body api.ReplacementSpec
		}) (int, *api.Result, error) {
			return started(s.ReplaceDisk(ctx, in.ID, in.Body, in.ActionOptions))
		})
	action(r, op{"PUT /v1/disks/{id}/evacuation", "evacuateDisk",
		"Migrate a disk's data to the other disks"}, s.Evacuate)
	silent(r, op{"DELETE /v1/disks/{id}/evacuation", "cancelEvacuation",
		"Cancel an evacuation or a replacement"}, s.CancelEvacuation)
	silent(r, op(api.OpAttachDisk), s.AttachDisk)
	action(r, op(api.OpDetachDisk), s.DetachDisk)
	action(r, op(api.OpDismissDisk), s.DismissDisk)
	action(r, op(api.OpForgetDisk), s.ForgetDisk)
}

func tokenRoutes(r *router, s *service.Service) {
	plain(r, op{"GET /v1/tokens", "listTokens", "List the tokens, without their secrets"}, s.Tokens)
	handle(r, endpoint{"POST /v1/tokens", "createToken", "Create a token", map[int]string{201: "Created"}},
		func(ctx context.Context, in *struct{ Body api.TokenSpec }) (int, *api.NewToken, error) {
			t, err := s.CreateToken(ctx, in.Body)
			return created(t, true, err)
		})
	named(r, op{"GET /v1/tokens/{name}", "getToken", "Get a token, without its secret"}, s.Token)
	action(r, op(api.OpRevokeToken), s.DeleteToken)
}

func operationRoutes(r *router, s *service.Service) {
	plain(r, op{"GET /v1/sync", "sync", "Wait until this node knows of every committed change"}, s.Sync)
	plain(r, op{"GET /v1/operations", "listOperations", "List the unfinished operations"}, s.Operations)
	named(r, op{"GET /v1/operations/{id}", "getOperation", "Get an operation, which may have finished"}, s.Operation)
}
