package membership

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/raid"
)

// expect compares the printed forms, so that an empty list equals nil.
func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func expectError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// verdicts are named commands, each with the reason why it is void, or nil.
type verdicts map[string]struct {
	command Body
	want    error
}

// tries applies each command to its own copy of the state. A void command must change nothing.
func (m *machine) tries(cases verdicts) {
	m.t.Helper()
	before := m.s.Snapshot()
	for name, c := range cases {
		after, r := m.s.DryRun(c.command)
		expectError(m.t, name, r.Err, c.want)
		if r.Err != nil && !bytes.Equal(after.Snapshot(), before) {
			m.t.Errorf("%s: the void command has changed the state", name)
		}
	}
}

// all applies commands of node 1 that must take effect.
func (m *machine) all(commands ...Body) *machine {
	m.t.Helper()
	for _, c := range commands {
		m.must(1, c)
	}
	return m
}

// upgraded finishes an upgrade to this release.
func (m *machine) upgraded() *machine {
	m.s.FeatureLevel = MaxFeatureLevel
	for i := range m.s.Nodes {
		m.s.Nodes[i].MaxFeature = MaxFeatureLevel
	}
	return m
}

// edited returns a command after a change.
func edited[T any](c T, change func(*T)) *T {
	change(&c)
	return &c
}

var tooLong = strings.Repeat("x", 4096)

// An earlier release could not apply these commands, so its replica would diverge.
func TestCommandsOfALaterLevelAreVoid(t *testing.T) {
	servedAt(t, levelMACs).tries(verdicts{
		"a note":               {&Note{}, ErrInvalid},
		"revoke a token":       {&TokenRevoke{Name: "t"}, ErrFeature},
		"attach":               {&VolumeAttach{Vol: 1, Everybody: true}, ErrFeature},
		"limit":                {&SetLimit{Vol: 1}, ErrFeature},
		"grow a pool":          {&GrowPool{Vol: 1, Ver: 2, Works: raid.DiskSet{1, 2, 3}}, ErrNotRelease},
		"retire":               {&NodeRetire{Node: 3}, ErrNotRelease},
		"pause migrations":     {&SetMoving{Stopped: new(true)}, ErrNotRelease},
		"end migrations":       {&MovesDone{All: true}, ErrNotRelease},
		"skip an id":           {&SkipVolumeID{ID: 2}, ErrFeature},
		"default access":       {&SetDefaultAccess{Closed: true}, ErrFeature},
		"default class":        {&SetDefaultClass{}, ErrFeature},
		"a rack":               {&SetRack{Node: 1, Rack: "a"}, ErrFeature},
		"join in a rack":       {&NodeJoin{Name: "n4", Rack: "a", Node: infoAt(4, MaxFeatureLevel)}, ErrFeature},
		"prefer a rack":        {&PreferRack{}, ErrFeature},
		"the winning rack":     {&SetWinner{}, ErrFeature},
		"strict":               {&SetStrict{Vol: 1, On: true}, ErrFeature},
		"default strict":       {&SetDefaultStrict{On: true}, ErrFeature},
		"await nodes":          {&AwaitNodes{Count: 3}, ErrFeature},
		"stop a node":          {&NodeStop{Node: 1, StopRequest: StopRequest{Term: 1}}, ErrFeature},
		"an invitation":        {&NodeInvite{Invite: Invite{Secret: Hash{1}, UntilMs: 1}}, ErrNotRelease},
		"a node's key":         {&NodeKey{Node: 1, Public: PublicKey{1}}, ErrNotRelease},
		"a machine":            {&NodeMachine{Node: 1, Term: 1}, ErrNotRelease},
		"drain a machine":      {&SetDraining{Node: 1, Machine: true}, ErrNotRelease},
		"a failure domain":     {&SetDomain{Vol: 1, Domain: DomainDisk}, ErrNotRelease},
		"migrate":              {&VolumeMove{Vol: 1, Disks: raid.DiskSet{1, 2, 3}}, ErrNotRelease},
		"drop a migration":     {&MoveDrop{Vol: 1}, ErrNotRelease},
		"labels":               {&SetLabels{Vol: 1}, ErrFeature},
		"uninvite":             {&NodeUninvite{}, ErrFeature},
		"drain a rack":         {&SetDraining{Node: 1, Rack: true}, ErrFeature},
		"a group snapshot":     {&SetBegin{}, ErrFeature},
		"expire a host's keys": {&HostKeysExpire{}, ErrFeature},
		"undelete":             {&Undelete{Vol: 1}, ErrFeature},
	})
}

// A command may apply long after its subject was deleted.
func TestCommandsAboutWhatNoLongerExistsAreVoid(t *testing.T) {
	cases := verdicts{}
	for _, c := range []Body{
		&Delete{Vol: 9}, &Undelete{Vol: 9}, &SetProtected{Vol: 9}, &SetStrict{Vol: 9}, &Grow{Vol: 9},
		&GrowPool{Vol: 9}, &ShrinkPool{Vol: 9}, &Rollback{Vol: 9}, &Flatten{Vol: 9}, &Flattened{Vol: 9},
		&UnexportSnapshot{Vol: 9}, &DiskSetClass{Disks: raid.DiskSet{9}, Class: ClassSSD}, &DiskEvacuate{Disk: 9},
		&DiskOrphans{Disk: 9}, &DiskForget{Disk: 9}, &NodeRetire{Node: 9}, &NodeStop{Node: 9}, &SetRack{Node: 9},
		&SetDefaultClass{Class: "tape"}, &ShelfReady{Number: 9}, &RepositoryRemove{Name: "x"}, &RepositoryCheck{},
		&SetLabels{Vol: 9}, &SetDomain{Vol: 9}, &VolumeMove{Vol: 9}, &MoveDrop{Vol: 9}, &DiskAttach{Disk: 9},
		&NodeKey{Node: 9}, &NodeMachine{Node: 9}, &NodeUninvite{}, &HostKeysExpire{Name: "h"},
		&GroupSchedule{Group: 9}, &GroupRollback{}, &SetBegin{Group: 9}, &SetCommit{},
		&BackupBegin{}, &BackupAdmit{}, &BackupUpdate{}, &BackupAcknowledge{}, &BackupRestore{Name: "v"},
	} {
		cases[c.CommandType()] = struct {
			command Body
			want    error
		}{c, ErrNotFound}
	}
	served(t).upgraded().tries(cases)
}

func TestCommandsWithMalformedArgumentsAreVoid(t *testing.T) {
	m := served(t).upgraded()
	disk := func(change func(*DiskAdd)) Body {
		return edited(DiskAdd{Node: 1, UUID: UUID{9}, CapacityMiB: 100}, change)
	}
	export := func(change func(*ExportSnapshot)) Body { return edited(*showCmd(m.s, 5, 1), change) }
	host := func(nqn, key string) Body { return &HostAdd{Name: "h", NVMe: NVMeLogin{NQN: nqn, Key: key}} }
	token := func(change func(*TokenCreate)) Body { return edited(*newTestToken("t", 1), change) }
	stop := func(term raid.Term, why string) Body {
		return &NodeStop{Node: 1, StopRequest: StopRequest{Term: term, Waits: why}}
	}
	m.tries(verdicts{
		"a disk":                 {disk(func(*DiskAdd) {}), nil},
		"without a UUID":         {disk(func(c *DiskAdd) { c.UUID = UUID{} }), ErrInvalid},
		"too large":              {disk(func(c *DiskAdd) { c.CapacityMiB = MaxDiskMiB + 1 }), ErrInvalid},
		"a long label":           {disk(func(c *DiskAdd) { c.Label = tooLong }), ErrInvalid},
		"a label with a newline": {disk(func(c *DiskAdd) { c.Label = "a\nb" }), ErrInvalid},
		"a class with a space":   {disk(func(c *DiskAdd) { c.Class = "a b" }), ErrInvalid},
		"an undetectable class":  {disk(func(c *DiskAdd) { c.Detected.Class = "tape" }), ErrInvalid},

		"an export without a snapshot": {export(func(c *ExportSnapshot) { c.Snapshot = UUID{} }), ErrInvalid},
		"with a long name":             {export(func(c *ExportSnapshot) { c.Name = tooLong }), ErrInvalid},
		"without a size":               {export(func(c *ExportSnapshot) { c.SizeBytes = 0 }), ErrInvalid},
		"beyond any size":              {export(func(c *ExportSnapshot) { c.SizeBytes = 1 << 63 }), ErrInvalid},
		"on an unknown shelf":          {export(func(c *ExportSnapshot) { c.Slot = 256 }), ErrInvalid},

		"a host":                {host("nqn.a", "k"), nil},
		"a space in its NQN":    {host("nqn.a b", "k"), ErrInvalid},
		"an accent in its NQN":  {host("nqn.é", "k"), ErrInvalid},
		"a long key":            {host("nqn.a", tooLong), ErrInvalid},
		"a token before 1970":   {token(func(c *TokenCreate) { c.Token.CreatedMs = -1 }), ErrInvalid},
		"an unknown role":       {token(func(c *TokenCreate) { c.Token.Role = "root" }), ErrInvalid},
		"a long note":           {&Note{Text: tooLong}, ErrInvalid},
		"a negative node count": {&AwaitNodes{Count: -1}, ErrInvalid},
		"too many nodes":        {&AwaitNodes{Count: MaxNodes + 1}, ErrInvalid},
		"a rack with a space":   {&SetRack{Node: 1, Rack: "a b"}, ErrInvalid},
		"an absurd QoS limit":   {&SetLimit{Vol: 1, MBps: new(2.0 * MaxMBps)}, ErrInvalid},
		"an unknown domain":     {&SetDomain{Vol: 1, Domain: "planet"}, ErrInvalid},
		"a domain has changed":  {&SetDomain{Vol: 1, Domain: DomainDisk, Was: DomainRack}, ErrTerm},
		"two trash periods":     {&SetTrashPeriod{Vol: 1, Default: true, Seconds: 5}, ErrInvalid},
		"a long reason to wait": {stop(1, tooLong), ErrInvalid},
		"a stop of a past term": {stop(0, ""), ErrTerm},
	})
	expectError(t, "a negative slot", CheckSlot(-256), ErrInvalid)
	expectError(t, "a slot after the last shelf", CheckSlot(MaxSlot+2), ErrInvalid)
	expectError(t, "a time zone with an accent", CheckTimezone("Zürich"), ErrInvalid)
}

func TestAnEntryThatNoNodeCouldHaveProposedChangesNothing(t *testing.T) {
	m := served(t).upgraded()
	huge := &Note{Text: strings.Repeat("x", MaxCommandBytes)}
	_, err := Encode(Header{}, huge)
	expectError(t, "encoding a huge command", err, ErrInvalid)
	drain := encode(t, Header{}, &SetDraining{Node: 3, On: true})
	expectError(t, "an index that has applied", m.s.Apply(m.s.Applied, drain).Err, ErrInvalid)
	padded := append(bytes.Repeat([]byte{' '}, MaxCommandBytes), drain...)
	expectError(t, "a huge entry", m.s.Apply(m.s.Applied+1, padded).Err, ErrInvalid)

	before := m.s.Snapshot()
	r := m.s.Apply(m.s.Applied+1, bytes.Replace(drain, []byte("draining"), []byte("teleport"), 1))
	expect(t, "a later release's command counts as applied", r.OK(), false)
	expect(t, "the state is unchanged", bytes.Equal(m.s.Snapshot(), before), true)
	expect(t, "draining", m.s.Node(3).Draining, false)
}
