package membership

import (
	"fmt"
	"testing"

	"clade/raid"
)

// onThreeOfFive returns a five-node cluster in which node 1 serves volume 1 (2+1, two extents) from
// disks 1 to 3.
func onThreeOfFive(t *testing.T) *machine {
	m := newClusterAt(t, levelMoves, 5, 1)
	c := createCmd(3, 2, 1, 2048)
	c.Disks = raid.DiskSet{1, 2, 3}
	m.all(c, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1}).activate(1, 2, 3)
	return m
}

// handOff begins the next epoch of volume 1 on node 1, but does not activate it.
func (m *machine) handOff() {
	m.t.Helper()
	m.release()
	if d := m.vol().Data; !m.s.OwnerLives(d) {
		m.must(1, &Takeover{Vol: 1, Epoch: d.Epoch, Next: d.Epoch + 1, Node: 1, Term: 1})
	}
}

func (m *machine) serveNextEpoch() {
	m.t.Helper()
	m.handOff()
	m.activate(m.vol().Data.InSync()...)
}

func (m *machine) startMigration() {
	m.t.Helper()
	for _, d := range m.vol().Planned.Disks() {
		m.makeRound(d)
	}
	m.serveNextEpoch()
}

func (m *machine) cutOver() {
	m.t.Helper()
	m.mustDo(raid.VolumeCommand{Kind: raid.CmdCopied, Copied: m.vol().Data.DestRegions()})
	m.serveNextEpoch()
}

func (m *machine) commitGrowth() {
	m.t.Helper()
	for _, d := range m.vol().Growth.Disks {
		m.grown(d)
	}
	m.serveNextEpoch()
}

// reporting returns a recovery that finds an in-sync list of volume 1 on each of the disks.
func reporting(s *State, list *raid.InSyncList, disks raid.DiskSet) *Recovery {
	f := &Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
	for _, d := range disks {
		held := FoundVolume{ID: 1, Shards: 1, Gen: list.Places.Moving, InSyncList: list}
		f.Disks = append(f.Disks, FoundDisk{UUID: s.Disk(d).UUID, Volumes: []FoundVolume{held}})
	}
	return f
}

func listOf(d *raid.Volume) *raid.InSyncList {
	return &raid.InSyncList{Epoch: d.Epoch, No: 1, In: d.InSync(), Places: d.Places()}
}

func placementText(v *Volume) string {
	d := v.Data
	return fmt.Sprintf("%d+%d on %d, copies %d", d.Layout.K, d.Layout.M, places(v), len(d.Dests))
}

// The metadata backup and the disks' in-sync lists date from different steps of a volume's life.
func TestWhereARecoveryLooksForShards(t *testing.T) {
	var backup *State
	var list *raid.InSyncList
	type steps = []func(*machine)
	command := func(c ...Body) func(*machine) { return func(m *machine) { m.all(c...) } }
	shrink := func(m *machine) {
		for _, stage := range []ShrinkStage{ShrinkLeaving, ShrinkEmpty} {
			m.must(1, &ShrinkPool{Vol: 1, Ver: m.vol().Data.Ver, Parts: 1, Stage: stage})
		}
	}
	var (
		backUp   = func(m *machine) { backup = m.s.Clone() }
		lastList = func(m *machine) { list = listOf(m.vol().Data) }
		cancel   = func(m *machine) { m.must(1, &MoveDrop{Vol: 1, Gen: m.vol().Planned.Gen}) }

		start, cutOver = (*machine).startMigration, (*machine).cutOver
		handOff        = (*machine).serveNextEpoch
		part, commit   = (*machine).growPool, (*machine).commitGrowth

		moveOne = command(&Move{Vol: 1, Shards: []ShardMove{{1, 3, 4}}})
		moveAll = command(&Move{Vol: 1, Shards: []ShardMove{{0, 3, 4}, {1, 3, 4}}})
		parity  = command(&VolumeMove{Vol: 1, Parity: 2, For: raid.DiskSet{4}}, &Move{Vol: 1, Parity: true})
		mirror  = command(&VolumeMove{Vol: 1, Disks: raid.DiskSet{4, 5}, Layout: createCmd(0, 1, 1, 0).Layout})
		recode  = command(&Move{Vol: 1, Why: MoveLayout})
		grow    = command(&Grow{Vol: 1, SizeBytes: 3 << 30, Disks: raid.DiskSet{1, 2, 3}})
	)
	const (
		unchanged = "2+1 on [[1 2 3] [1 2 3]], copies 0"
		grown     = "2+1 on [[1 2 3] [1 2 3] [1 2 3]], copies 0"
	)
	for name, c := range map[string]struct {
		steps  steps
		absent raid.DiskSet
		want   string
		loss   Loss
	}{
		"a migration has started": {steps: steps{moveOne, backUp, start}, want: "2+1 on [[1 2 3] [1 2 3]], copies 1"},
		"it has cut over": {steps: steps{moveOne, backUp, start, cutOver},
			want: "2+1 on [[1 2 3] [1 2 4]], copies 0"},
		"it was cancelled": {steps: steps{moveOne, backUp, cancel, handOff}, want: unchanged},
		"another has started instead": {steps: steps{moveOne, backUp, cancel, moveAll, start},
			want: unchanged, loss: LossMoved},
		"an unknown cutover and too few disks": {steps: steps{backUp, moveAll, start, cutOver},
			absent: raid.DiskSet{1, 3}, want: unchanged, loss: LossMoved},
		"the lists predate the start": {steps: steps{moveOne, lastList, start, backUp},
			want: "2+1 on [[1 2 3] [1 2 3]], copies 1"},
		"the lists predate the cutover": {steps: steps{moveAll, start, lastList, cutOver, backUp},
			want: "2+1 on [[1 2 4] [1 2 4]], copies 0"},

		"parity was added":     {steps: steps{parity, backUp, start}, want: "2+2 on [[1 2 3 4] [1 2 3 4]], copies 0"},
		"parity was not added": {steps: steps{parity, backUp, handOff}, want: unchanged},
		"a migration has started instead": {steps: steps{parity, backUp, cancel, moveOne, start},
			want: unchanged, loss: LossMoved},

		"a new layout has cut over": {steps: steps{mirror, recode, backUp, start, cutOver},
			want: "1+1 on [[4 5] [4 5]], copies 0"},
		"after a growth in between": {steps: steps{mirror, recode, start, grow, commit, recode, backUp, start, cutOver},
			want: "1+1 on [[4 5] [4 5] [4 5]], copies 0"},

		"a planned growth was committed": {steps: steps{grow, backUp, commit}, want: grown},
		"it was not committed":           {steps: steps{grow, backUp, handOff}, want: unchanged},
		"an unknown growth":              {steps: steps{backUp, grow, commit}, want: unchanged, loss: LossGrowth},
		"another part of the pool was committed": {steps: steps{part, backUp, part, commit},
			want: unchanged, loss: LossPool},
		"the lists predate the pool": {steps: steps{lastList, part, commit, backUp}, want: grown},
		"the disks still have an empty part": {steps: steps{part, commit, part, commit, shrink, backUp, handOff},
			want: grown},
	} {
		t.Run(name, func(t *testing.T) {
			m := onThreeOfFive(t)
			list = nil
			for _, step := range c.steps {
				step(m)
			}
			if list == nil {
				lastList(m)
			}
			f := reporting(m.s, list, list.In.Minus(c.absent))
			expect(t, "loss", backup.Fates(f)[0].Loss, c.loss)
			expect(t, "placement", placementText(mustRecover(t, backup, f).Volume(1)), c.want)
		})
	}
}

func TestTheSourceDiskOfAFinishedMigrationIsNotMissed(t *testing.T) {
	m := full(t)
	list := listOf(m.vol().Data)
	m.serveNextEpoch()
	fate := m.s.Fates(reporting(m.s, list, raid.DiskSet{1, 2, 4}))[0]
	expect(t, "missing disks", fate.Missing, nil)
}

// Raft has lost the entries after a migration was planned. The owner has fenced the disks of the
// old placement, so it must not serve a different one in the same epoch.
func TestAdoptingThePlacementOnTheDisksEndsTheEpoch(t *testing.T) {
	const before, after = "2+1 on [[1 2 3] [1 2 3]], ", "2+1 on [[1 2 4] [1 2 4]], "
	gen := moving(t).vol().Planned.Gen
	for name, c := range map[string]struct {
		places          raid.Places
		want            string
		planned, serves bool
	}{
		"the disks record none": {raid.Places{}, before + "copies 0", true, true},
		"nothing has started":   {raid.Places{Extents: 2}, before + "copies 0", false, true},
		"it has started":        {raid.Places{Extents: 2, Moving: gen}, before + "copies 2", false, false},
		"it has cut over":       {raid.Places{Extents: 2, Moved: gen}, after + "copies 0", false, false},
	} {
		m := moving(t)
		m.handOff()
		m.mustDo(raid.VolumeCommand{Kind: raid.CmdUnsure, Places: c.places})
		expect(t, name, placementText(m.vol()), c.want)
		expect(t, name+": still planned", m.vol().Planned != nil, c.planned)
		expect(t, name+": the owner continues", m.s.OwnerLives(m.vol().Data), c.serves)
	}
}

// Before feature level 9, in-sync lists do not record the extents. A mirror on disks 1 and 2 was
// growing onto disks 3 and 4.
func TestAGrowthIsAdoptedIfItsInSyncDisksHaveTheShards(t *testing.T) {
	for name, c := range map[string]struct {
		in      raid.DiskSet
		lacking bool // disk 4 has no shard of the growth
		adopted bool
	}{
		"both new disks are in sync":       {raid.DiskSet{1, 2, 3, 4}, false, true},
		"neither is in sync":               {raid.DiskSet{1, 2}, false, false},
		"a stale disk lacks its shards":    {raid.DiskSet{1, 2, 3}, true, true},
		"an in-sync disk lacks its shards": {raid.DiskSet{1, 2, 3, 4}, true, false},
	} {
		m := growsAside(t, levelTrust)
		gen := m.vol().Growth.Gen
		f := reporting(m.s, &raid.InSyncList{Epoch: 2, In: c.in}, raid.DiskSet{1, 2, 3, 4})
		f.Disks[2].Volumes[0].Gen, f.Disks[3].Volumes[0].Gen = gen, gen
		if c.lacking {
			f.Disks[3].Volumes[0].ID = 2
		}
		f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xF}}) // of another cluster
		v := mustRecover(t, m.s, f).Volume(1)
		expect(t, name, v.SizeBytes() == 3<<30, c.adopted)
	}
}

// Disk 3 turns up in a second node of disk 1's machine. Disk 4 holds nothing.
func TestADiskThatAnEarlierRecoveryMissedKeepsTheFailureDomain(t *testing.T) {
	recovery := func(cluster byte, nodeOfDisk ...int) *Recovery {
		f := &Recovery{Cluster: UUID{cluster}}
		for i, name := range []string{"a", "b", "c", "a"} {
			info := infoAt(i+1, MaxFeatureLevel)
			info.Machine = Machine{Name: name, Named: true}
			f.Nodes = append(f.Nodes, RecoveryNode{Name: fmt.Sprint("n", i+1), Info: info})
		}
		for i, node := range nodeOfDisk {
			if node >= 0 {
				f.Disks = append(f.Disks, FoundDisk{UUID: UUID{0xD, byte(i + 1)}, Node: node})
			}
		}
		return f
	}
	for name, c := range map[string]struct {
		first, second []int // the node of each disk; -1: not found
		domain        FailureDomain
		separating    bool
	}{
		"a third machine can take its shards": {[]int{0, 1, -1, 2}, []int{0, 1, 3, 2}, DomainMachine, true},
		"only two machines have disks":        {[]int{0, 1, -1, 2}, []int{0, 1, 3, 1}, DomainNode, false},
		"it is in its own machine after all":  {[]int{0, 1, -1, 2}, []int{0, 1, 2, 2}, DomainMachine, false},
		"the operator has moved a known disk": {[]int{0, 1, 2, 2}, []int{0, 1, 3, 2}, DomainNode, false},
		"only the empty disk was missed":      {[]int{0, 1, 2, -1}, []int{0, 1, 3, 2}, DomainNode, false},
	} {
		s := recoverState(t, 1, "db")
		applyNext(t, s, &DiskAdd{Node: 3, UUID: UUID{0xD, 4}, CapacityMiB: 1 << 20})
		s = mustRecover(t, s, recovery(2, c.first...))
		v := mustRecover(t, s, recovery(3, c.second...)).Volume(1)
		expect(t, name+": failure domain", v.Domain, c.domain)
		expect(t, name+": separating", v.Separating, c.separating)
	}
}
