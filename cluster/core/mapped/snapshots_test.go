package mapped

import (
	"strings"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/rule"
)

func nothing(*served) {}

func exportA(v *served) { v.must(request{Op: wire.SnapshotShow, Name: "a", Slot: new(9)}) }

func openByHost(v *served) { v.hosts = []string{"db1"} }

func makeReplica(v *served) {
	v.setLink(blockmap.Link{ID: [16]byte{1}, Role: blockmap.Replica, Current: v.stored()[0].ID})
}

// newVolumeWithA returns a volume whose first block holds 2, and 1 in its snapshot "a".
func newVolumeWithA(t *testing.T) *served {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.snapshot("a")
	v.write(0, 1, 2)
	return v
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	expectError(t, CheckSnapshot(nil), `"op"`)
	for name, c := range map[string]struct {
		request
		refusal string
	}{
		"unknown operation":        {request{Op: "melt", Name: "a"}, `"op"`},
		"transfer without a step":  {request{Op: wire.SnapshotTransfer}, `"op"`},
		"transfer":                 {request{Op: wire.SnapshotTransfer, Transfer: &wire.TransferRequest{}}, ""},
		"clone without a volume":   {request{Op: wire.SnapshotClone, Name: "a"}, `"clone"`},
		"clone of the live volume": {request{Op: wire.SnapshotClone, Clone: &wire.CloneRequest{}}, ""},
		"clone of a bad name":      {request{Op: wire.SnapshotClone, Name: "@", Clone: &wire.CloneRequest{}}, "@"},
		"flatten":                  {request{Op: wire.SnapshotFlatten}, ""},
		"defragment":               {request{Op: wire.SnapshotDefragment}, ""},
		"list":                     {request{Op: wire.SnapshotList}, ""},
		"abort":                    {request{Op: wire.SnapshotAbort}, ""},
		"empty replication":        {request{Op: wire.SnapshotReplicate, Name: "a"}, "unknown replication"},
		"export without a slot":    {request{Op: wire.SnapshotShow, Name: "a"}, `"slot"`},
		"export to no valid slot":  {request{Op: wire.SnapshotShow, Name: "a", Slot: new(-1)}, `"slot"`},
		"export":                   {request{Op: wire.SnapshotShow, Name: "a", Slot: new(9)}, ""},
		"missing schedule":         {request{Op: wire.SnapshotSchedule}, `"schedule"`},
		"schedule":                 {request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Daily: 1}}, ""},
		"delete by id":             {request{Op: wire.SnapshotDelete, ID: "01"}, ""},
		"delete without a name":    {request{Op: wire.SnapshotDelete}, "needs a name"},
		"create by id":             {request{Op: wire.SnapshotCreate, ID: "01"}, "needs a name"},
	} {
		t.Run(name, func(t *testing.T) { expectError(t, CheckSnapshot(&c.request), c.refusal) })
	}
}

// A thick-provisioned volume has no map until it needs one.
func TestOnlyRequestsThatTakeSnapshotsNeedAMap(t *testing.T) {
	replicate := func(op replication.Op) request {
		return request{Op: wire.SnapshotReplicate, Replication: &replication.Request{Op: op}}
	}
	for name, q := range map[string]request{
		"create":            {Op: wire.SnapshotCreate, Name: "a"},
		"schedule":          {Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Daily: 1}},
		"clone":             {Op: wire.SnapshotClone},
		"start replication": replicate(replication.OpStart),
	} {
		expect(t, name+" needs a pool", NeedsPool(&q), true)
	}
	v := newRig(t).create(false)
	for name, c := range map[string]struct {
		request
		refusal string
	}{
		"list":             {request{Op: wire.SnapshotList, Usage: true}, ""},
		"no schedule":      {request{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{}}, ""},
		"defragment":       {request{Op: wire.SnapshotDefragment}, ""},
		"unexport":         {request{Op: wire.SnapshotHide, Name: "a"}, ""},
		"replication view": {replicate(replication.OpView), ""},
		"demote":           {replicate(replication.OpDemote), "not replicated"},
		"clone a snapshot": {request{Op: wire.SnapshotClone, Name: "a"}, "not found"},
		"delete":           {request{Op: wire.SnapshotDelete, Name: "a"}, "not found"},
		"receive":          {request{Op: wire.SnapshotTransfer, Transfer: &wire.TransferRequest{}}, "not thin"},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, "needs a pool", NeedsPool(&c.request), false)
			_, err := v.ask(c.request)
			expectError(t, err, c.refusal)
		})
	}
}

func TestASnapshotThatIsInUseIsNotDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		use     func(*served)
		refusal string
	}{
		"unused":        {nothing, ""},
		"exported":      {exportA, "unexport it first"},
		"cloned":        {func(v *served) { v.clone("a") }, "by the clone"},
		"current point": {makeReplica, "replication still needs"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			c.use(v)
			q := request{Op: wire.SnapshotDelete, Name: "a"}
			_, err := v.dryRun(q)
			expectError(t, err, c.refusal)
			v.expectSnapshots("a")

			_, err = v.ask(q)
			expectError(t, err, c.refusal)
			expect(t, "it is kept", len(v.stored()) == 1, c.refusal != "")
			expect(t, "refused as in use", err != nil && refusal.CodeOf(err) == refusal.InUse, c.refusal != "")
		})
	}
}

// The name may have been given to another snapshot since.
func TestADeletionByIDIgnoresTheName(t *testing.T) {
	v := newVolumeWithA(t)
	b := v.snapshot("b")
	for range 2 {
		v.must(request{Op: wire.SnapshotDelete, Name: "a", ID: b.ID})
		v.expectSnapshots("a")
	}
}

func TestRefusalsHaveCodes(t *testing.T) {
	v := newVolumeWithA(t)
	for name, c := range map[string]struct {
		request
		want refusal.Code
	}{
		"create a name twice":        {request{Op: wire.SnapshotCreate, Name: "a"}, refusal.Exists},
		"keep a missing snapshot":    {request{Op: wire.SnapshotKeep, Name: "b"}, refusal.NotFound},
		"export a missing snapshot":  {request{Op: wire.SnapshotShow, Name: "b", Slot: new(9)}, refusal.NotFound},
		"export to an occupied slot": {request{Op: wire.SnapshotShow, Name: "a", Slot: new(1)}, refusal.Exists},
		"roll back to nothing":       {request{Op: wire.SnapshotRollback, Name: "b"}, refusal.NotFound},
		"sync without a link": {request{Op: wire.SnapshotReplicate,
			Replication: &replication.Request{Op: replication.OpSync}}, refusal.NotFound},
	} {
		_, err := v.ask(c.request)
		expect(t, name, refusal.CodeOf(err), c.want)
	}
}

func TestAnExportEndsOnlyForTheSnapshotThatIsNamed(t *testing.T) {
	v := newVolumeWithA(t)
	b := v.snapshot("b")
	exportA(v)
	exportA(v)
	_, err := v.ask(request{Op: wire.SnapshotShow, Name: "a", Slot: new(10)})
	expectError(t, err, "unexport that first")
	v.must(request{Op: wire.SnapshotHide, Name: "b"})
	v.must(request{Op: wire.SnapshotHide, Name: "a", ID: b.ID})
	a := v.must(request{Op: wire.SnapshotList}).Snapshots[0]
	expect(t, "pinned by", strings.Join(a.PinnedBy, " "), "export")

	for _, q := range []request{{Op: wire.SnapshotHide, Name: "a"}, {Op: wire.SnapshotHide, ID: a.ID}} {
		exportA(v)
		v.must(q)
		expect(t, "exports", len(v.Conf.Exports), 0)
	}
}

func TestARollbackIsRefusedIfItWouldHarmAUser(t *testing.T) {
	attachOverNVMe := func(v *served) { v.Conf.Access.Hosts = membership.Hosts{{Name: "k8s", NVMeIndex: 1}} }
	attachOverAoE := func(v *served) { v.Conf.Access.Hosts = membership.Hosts{{Name: "db1"}} }
	for name, c := range map[string]struct {
		use     func(*served)
		force   bool
		refusal string
	}{
		"unused":             {nothing, false, ""},
		"attached, not open": {attachOverAoE, false, ""},
		"open":               {openByHost, false, "db1"},
		"open, with force":   {openByHost, true, ""},
		"attached over NVMe": {attachOverNVMe, false, "k8s"},
		"replica":            {makeReplica, true, "is a replica"},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			c.use(v)
			q := request{Op: wire.SnapshotRollback, Name: "a", Force: c.force}
			_, err := v.dryRun(q)
			expectError(t, err, c.refusal)
			expect(t, "rollbacks after the dry run", v.Conf.Rollbacks(), 0)

			_, err = v.ask(q)
			expectError(t, err, c.refusal)
			expect(t, "hosts are fenced", v.Conf.Rollbacks() == 1, err == nil)
			expect(t, "new hosts are admitted", v.Admitting(false, false), true)
			if err == nil {
				v.expectBlock(0, 1)
			}
		})
	}
}

// A later owner, even of a recovered cluster, must refuse the hosts that have cached the old data.
func TestARollbackWaitsUntilItsFenceIsDurable(t *testing.T) {
	for name, delay := range map[string]func(*served) *bool{
		"Raft":             func(v *served) *bool { return &v.raftDown },
		"metadata backups": func(v *served) *bool { return &v.backupsLag },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			q := wire.AdminRequest{ID: v.nextID(), Snapshot: &request{Op: wire.SnapshotRollback, Name: "a"}}
			*delay(v) = true
			_, err := v.send(q)
			expect(t, "error", err, errNoAnswer)
			expect(t, "hosts are admitted", v.Admitting(true, false), false)

			v.skip(callLifeNs) // the operator has stopped waiting
			*delay(v) = false
			v.run(second)
			expect(t, "hosts are admitted afterwards", v.Admitting(true, false), true)
			v.expectBlock(0, 2)
		})
	}
}

func TestARepeatedRollbackKeepsLaterWrites(t *testing.T) {
	v := newVolumeWithA(t)
	q := wire.AdminRequest{ID: v.nextID(), Snapshot: &request{Op: wire.SnapshotRollback, Name: "a"}}
	first, _ := v.send(q)
	v.write(0, 1, 3)
	again, _ := v.send(q)
	expect(t, "undo snapshot", again.Snapshots[0].ID, first.Snapshots[0].ID)
	expect(t, "fences", v.Conf.Rollbacks(), 1)
	v.expectBlock(0, 3)

	v.must(request{Op: wire.SnapshotRollback, ID: first.Snapshots[0].ID})
	v.expectBlock(0, 2)
}

func TestAnOwnerThatMayBeOutdatedDoesNotAnswer(t *testing.T) {
	for name, outdate := range map[string]func(*served){
		"takeover in progress": func(v *served) { v.opening = true },
		"lease lost":           func(v *served) { v.leaseLost = true; v.skip(second) },
		"released":             func(v *served) { v.Owner.Release(v.nowNs); v.run(second) },
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolumeWithA(t)
			outdate(v)
			_, err := v.ask(request{Op: wire.SnapshotDelete, Name: "a"})
			expect(t, "error", err, errNoAnswer)
			v.expectSnapshots("a")
		})
	}
}

func TestAListSaysWhatADeletionWouldFree(t *testing.T) {
	v := newVolumeWithA(t)
	const path = 4 // blocks of the map above the data
	list := v.must(request{Op: wire.SnapshotList})
	expect(t, "counted without being asked", list.Snapshots[0].FreesBytes, nil)
	list = v.must(request{Op: wire.SnapshotList, Usage: true})
	expect(t, "freed by a", *list.Snapshots[0].FreesBytes, (1+path)*raid.BlockBytes)
	expect(t, "total without being asked", list.FreesBytes, nil)

	v.snapshot("b")
	v.write(0, 1, 3)
	list = v.must(request{Op: wire.SnapshotList, Usage: true, Total: true})
	expect(t, "freed by both", *list.FreesBytes, 2*(1+path)*raid.BlockBytes)
	v.must(request{Op: wire.SnapshotDelete, Name: "a"})
	v.run(second)
	list = v.must(request{Op: wire.SnapshotList, Usage: true, Total: true})
	expect(t, "freed by the rest", *list.FreesBytes, (1+path)*raid.BlockBytes)
}

func TestAReadOnlyVolumeCanOnlyBeCopied(t *testing.T) {
	v := newVolumeWithA(t)
	v.Stops = Stops{Violations: []*rule.Violation{{Invariant: "of a test"}}, LastNs: v.nowNs}
	v.restart()
	v.must(request{Op: wire.SnapshotList})
	exportA(v)
	v.must(request{Op: wire.SnapshotHide, Name: "a"})
	stream := streamOf(v.stored()[0])
	v.step(wire.TransferRequest{Step: wire.StepChanges, Stream: stream})
	v.step(wire.TransferRequest{Step: wire.StepRead, Stream: stream, Spans: firstBlock})
	v.clone("a").expectBlock(0, 1)

	for name, q := range map[string]request{
		"delete":     {Op: wire.SnapshotDelete, Name: "a"},
		"live clone": {Op: wire.SnapshotClone, Clone: &wire.CloneRequest{}},
		"receive":    {Op: wire.SnapshotTransfer, Transfer: &wire.TransferRequest{Step: wire.StepBegin}},
	} {
		_, err := v.ask(q)
		t.Run(name, func(t *testing.T) { expectError(t, err, "read-only") })
	}
	expect(t, "a write", v.await(v.startWrite(0, 1, 3)).Kind, raid.DoneDropped)
	v.skip(fullWaitNs)
	expect(t, "a write before the host abandons the device", v.await(v.startWrite(0, 1, 3)).Kind, raid.DoneUnreadable)
	v.expectBlock(0, 2)
}
