package replication

import (
	"fmt"
	"strings"
	"testing"

	"clade/raid/blockmap"
)

// These tests give one request to a volume in a known state, and compare what it plans to commit.
// Points are named by letters: a is the oldest.

const (
	nowMs      = 1_000_000_000
	minuteMs   = 60_000
	pointBytes = 1 << 20
)

var idA, idB, idC, idX = ID{'a'}, ID{'b'}, ID{'c'}, ID{'x'}

// situation is a volume, and a request for it.
type situation struct {
	blockmap.Result
	Local
	q Request
}

func newSituation(role Role, op Op) *situation {
	s := &situation{Local: Local{NowMs: nowMs, SizeBytes: pointBytes, Name: uniqueName, Fenced: true},
		q: Request{Op: op, Link: link, Gen: 5, Nonce: ID{'n'}, IntervalMs: minuteMs}}
	s.Gen, s.Link = 9, blockmap.Link{ID: link, Gen: 5, Role: role, SyncedMs: nowMs - 2*minuteMs}
	return s
}

// newPrimary returns a primary that has changed since point a, which its replica has.
func newPrimary(op Op) *situation {
	s := newSituation(Primary, op)
	s.Link.Base = s.add(idA, blockmap.Temporary).ID
	s.q.Peer = &View{Link: link, Role: Replica, SizeBytes: pointBytes, Current: idA}
	return s
}

// newReplica returns a replica at point a, whose primary offers b.
func newReplica(op Op) *situation {
	s := newSituation(Replica, op)
	s.Link.Current = s.add(idA, blockmap.Received).ID
	s.Snapshots[0].ArrivedS = 1
	s.q.Peer = &View{Link: link, Role: Primary, SizeBytes: pointBytes, LagMs: 2 * minuteMs,
		Base: pointNamed(idA), Offered: pointNamed(idB)}
	return s
}

func pointNamed(id ID) Point { return Point{ID: id, Number: uint32(id[0]), SizeBytes: pointBytes} }

// add adds a snapshot that is 30 s old, and is named after its id.
func (s *situation) add(id ID, flags uint32) *blockmap.Snapshot {
	s.Snapshots = append(s.Snapshots, blockmap.Snapshot{ID: id, Name: string(id[:1]), Flags: flags,
		Gen: uint32(len(s.Snapshots) + 1), Size: pointBytes, TimeMs: nowMs - 30_000})
	return &s.Snapshots[len(s.Snapshots)-1]
}

// A change prepares a situation.
type change func(*situation)

func offersB(s *situation)    { s.Link.Offered = s.add(idB, blockmap.Temporary).ID }
func nextIsC(s *situation)    { s.Link.Next = s.add(idC, blockmap.Temporary).ID }
func unchanged(s *situation)  { s.Snapshots[0].Same = true }
func justSynced(s *situation) { s.Link.SyncedMs = nowMs - 1 }
func justBegan(s *situation)  { s.Link.LastMs = nowMs - 1 }
func unreadable(s *situation) { s.Link.Hints.Unreadable = idB }
func unpinned(s *situation)   { s.Link.Unpinned = true }
func receivesB(s *situation)  { s.Copying.ID = idB }
func noPoint(s *situation)    { s.Snapshots, s.Link.Current = nil, none }
func outdated(s *situation)   { s.q.Gen-- }
func otherLink(s *situation)  { s.q.Link = idX }
func forced(s *situation)     { s.q.Force = true }
func damaged(s *situation)    { s.Link.Damaged = true }
func stopped(s *situation)    { s.Link.Stopped = true }
func announced(s *situation)  { s.Link.PromotingMs = nowMs }
func standalone(s *situation) { s.Link = blockmap.Link{Gen: s.Link.Gen} }
func overLimit(s *situation)  { s.q.OverCapacity = true }
func tableFull(s *situation)  { s.Entries = blockmap.SnapshotsMax }
func peerGone(s *situation)   { s.q.Peer = nil }

func peerHas(id ID) change      { return func(s *situation) { s.q.Peer.Current = id } }
func peerIs(role Role) change   { return func(s *situation) { s.q.Peer.Role = role } }
func peerIn(state State) change { return func(s *situation) { s.q.Peer.State = state } }
func in(state State) change     { return func(s *situation) { s.Link.State = uint8(state) } }

func inGroup(s *situation) {
	s.Link.Group, s.q.Group = blockmap.LinkGroup{ID: testGroup, Members: 2, Complete: idA}, testGroup
}

// demoted turns a primary into a replica whose final point is b.
func demoted(s *situation) {
	offersB(s)
	s.Link.Role, s.Link.Current = Replica, idB
}

// resyncing makes a replica keep its contents as the manual snapshot x.
func resyncing(s *situation) {
	s.Link.Base, s.Link.Current, s.Link.Resync = s.Link.Current, s.add(idX, 0).ID, true
}

// peerDemoted makes the other side a replica that offers its final point.
func peerDemoted(final ID) change {
	return func(s *situation) {
		s.q.Peer = &View{Link: link, Role: Replica, SizeBytes: pointBytes, LagMs: 2 * minuteMs,
			Base: pointNamed(idA), Offered: pointNamed(final), Current: final}
	}
}

var stateNames = strings.Fields(`Running NoPrimary SplitBrain NeedsResync PeerGone PeerStalled PrimarySmaller
	ReplicaLarger NoSpace OverCapacity TableFull Exhausted LocalReceive PointUnreadable ReplicaDamaged
	ResyncWithoutPrimary`)

func letter(id ID) string { return strings.ReplaceAll(string(id[:1]), "\x00", "-") }

// linkWords describes the fields of a link that decide what happens to data.
func linkWords(l *blockmap.Link) []string {
	return []string{"role=" + [...]string{"none", "primary", "replica"}[l.Role],
		"base=" + letter(l.Base), "offered=" + letter(l.Offered), "next=" + letter(l.Next),
		"current=" + letter(l.Current), "unreadable=" + letter(l.Hints.Unreadable),
		"complete=" + letter(l.Group.Complete), "chosen=" + letter(l.Group.Chosen),
		fmt.Sprint("members=", l.Group.Members), fmt.Sprint("hourly=", l.Keep.Hourly),
		fmt.Sprint("stopped=", l.Stopped), fmt.Sprint("resync=", l.Resync), fmt.Sprint("damaged=", l.Damaged),
		fmt.Sprint("full=", l.Full), fmt.Sprint("promoting=", l.PromotingMs != 0),
		fmt.Sprintf("lag=%ds", (nowMs-l.SyncedMs)/1000), stateNames[l.State]}
}

// outcome describes the first commit of the request, and its reply.
func (s *situation) outcome() string {
	c := Call{Request: s.q, Local: s.Local}
	e, err := c.Plan(&s.Result)
	if err != nil {
		return "refused: " + err.Error()
	}
	var words []string
	say := func(so bool, word string) {
		if so {
			words = append(words, word)
		}
	}
	if e != nil {
		say(e.Take != nil, "take")
		say(e.Restore, "restore")
		say(e.Begin != none, "begin="+letter(e.Begin))
		say(e.Reflag != nil, "reflag")
		before := linkWords(&s.Link)
		for i, word := range linkWords(&e.Link) {
			say(word != before[i], word)
		}
	}
	if reply := c.Done(&s.Result); reply != nil {
		say(reply.Obsolete, "obsolete")
		say(reply.Pull != nil, "pull")
		say(reply.GrowToBytes != 0, "grow")
		say(reply.View.Vote != blocked, [...]string{"", "unrecorded", "content", "changed", "missing"}[reply.View.Vote])
	}
	return strings.Join(words, " ")
}

// cases maps a name to the changes of a situation, and the outcome. A refusal matches by its start.
type cases map[string]struct {
	changes []change
	want    string
}

func with(changes ...change) []change { return changes }

func (all cases) run(t *testing.T, start func(Op) *situation, op Op, common ...change) {
	t.Helper()
	for name, c := range all {
		s := start(op)
		for _, change := range append(common, c.changes...) {
			change(s)
		}
		got := s.outcome()
		if strings.HasPrefix(c.want, "refused") {
			got = got[:min(len(got), len(c.want))]
		}
		if got != c.want {
			t.Errorf("%s, %s: got %q, want %q", op, name, got, c.want)
		}
	}
}

func TestWhenAPrimaryTakesAPoint(t *testing.T) {
	cases{
		"changed":                {nil, "take"},
		"unchanged":              {with(unchanged), "lag=0s"},
		"unchanged, but grown":   {with(unchanged, func(s *situation) { s.SizeBytes *= 2 }), "take"},
		"within the interval":    {with(justSynced), ""},
		"the clock was set back": {with(func(s *situation) { s.Link.SyncedMs = 2 * nowMs }), "take"},
		"the replica is empty":   {with(unchanged, justSynced, peerHas(none)), "take"},
		"the first point":        {with(justSynced, peerHas(none), func(s *situation) { s.Link.Base = none }), "take"},
		"the base was deleted":   {with(noPoint), "take"},
		"just after another":     {with(justBegan), ""},
		"deletions pile up":      {with(func(s *situation) { s.Deletions = deletionsMax }), ""},
		"deletions are recent":   {with(func(s *situation) { s.Deletions, s.Recent = deletionsMax, 1 }), "take"},
		"the table is full":      {with(tableFull), "TableFull"},
		"no numbers are left":    {with(func(s *situation) { s.Gen = blockmap.GenerationMax }), "Exhausted"},
		"it is receiving":        {with(receivesB), "LocalReceive"},
		"little space":           {with(func(s *situation) { s.Tight = true }), "take"},
		"released, little space": {with(unpinned, func(s *situation) { s.Tight = true }), "NoSpace"},
		"released for another":   {with(unpinned, func(s *situation) { s.OthersTight = true }), "NoSpace"},
		"released, space again":  {with(unpinned), "take"},
		"for another link":       {with(otherLink), ""},
		"after a stop":           {with(stopped), ""},
	}.run(t, newPrimary, OpObserve)
}

func TestAPrimaryKeepsItsOfferUntilItArrivesOrCannot(t *testing.T) {
	grown := func(s *situation) { s.q.Peer.SizeBytes *= 2 }
	deleted := func(s *situation) { s.Snapshots = s.Snapshots[:1] }
	repairs := func(s *situation) { s.q.Peer.Resync, s.q.Peer.Current, s.q.Peer.Base = true, idX, pointNamed(idB) }
	cases{
		"in transit":              {nil, ""},
		"arrived":                 {with(peerHas(idB)), "base=b offered=- lag=30s"},
		"arrived, another waits":  {with(nextIsC, peerHas(idB)), "base=b offered=c next=- lag=30s"},
		"the next has arrived":    {with(nextIsC, peerHas(idC)), "base=c offered=- next=- lag=30s"},
		"deleted":                 {with(deleted), "take offered=-"},
		"deleted, but arrived":    {with(deleted, peerHas(idB)), "take base=b offered=-"},
		"deleted, still arriving": {with(deleted, func(s *situation) { s.q.Peer.Incoming = idB }), ""},
		"too small":               {with(grown, func(s *situation) { s.SizeBytes *= 2 }), "take offered=-"},
		"the volume is too small": {with(grown), "PrimarySmaller"},
		"just found unreadable":   {with(unreadable, justBegan), "PointUnreadable"},
		"unreadable for a while":  {with(unreadable), "take offered=-"},
		"unreadable, with a next": {with(unreadable, justBegan, nextIsC), "offered=c next=-"},
		"resync of the replica":   {with(repairs), ""},
		"repair of the replica": {with(repairs, func(s *situation) { s.q.Peer.Damaged = true }),
			"take base=b offered=- lag=30s"},
		"the final point stays": {with(unreadable, func(s *situation) { s.Link.Role, s.Link.Current = Replica, idB }),
			"PointUnreadable"},
	}.run(t, newPrimary, OpObserve, offersB)
}

func TestWhatAPrimaryConcludesAboutItsPeer(t *testing.T) {
	cases{
		"gone":                  {with(peerGone), "PeerGone"},
		"stopped":               {with(func(s *situation) { s.q.Peer.Stopped = true }), "PeerGone"},
		"in another link":       {with(func(s *situation) { s.q.Peer.Link = idX }), "PeerGone"},
		"standalone":            {with(peerIs(Standalone)), "PeerGone"},
		"a second primary":      {with(peerIs(Primary)), "SplitBrain"},
		"an unknown point":      {with(peerHas(idX), in(PeerStalled)), ""},
		"it needs a resync":     {with(peerHas(idX), peerIn(NeedsResync)), "NeedsResync"},
		"no longer a primary":   {with(peerHas(idX), in(SplitBrain)), "Running"},
		"out of space":          {with(peerIn(NoSpace)), "PeerStalled"},
		"damaged":               {with(func(s *situation) { s.q.Peer.Damaged = true }), "ReplicaDamaged"},
		"its repair is running": {with(peerIn(ReplicaDamaged)), ""},
	}.run(t, newPrimary, OpObserve, justSynced)
}

func TestHowAMemberVotesOnTheNextSet(t *testing.T) {
	notRecorded := func(s *situation) { s.Link.Group.Complete = none }
	recorded := func(s *situation) { s.q.Peer.Complete.ID = idA }
	cases{
		"changed":              {nil, "changed"},
		"recorded earlier":     {with(recorded), "changed"},
		"unchanged":            {with(unchanged), "lag=0s content"},
		"unchanged, but grown": {with(unchanged, func(s *situation) { s.SizeBytes *= 2 }), "changed"},
		"within the interval":  {with(justSynced), "content"},
		"just after a point":   {with(justBegan), ""},
		"it cannot take one":   {with(receivesB), "LocalReceive"},
		"an empty replica":     {with(peerHas(none)), "missing"},
		"its base was deleted": {with(noPoint), "missing"},
		"not recorded":         {with(notRecorded), "unrecorded"},
		"just recorded":        {with(notRecorded, recorded), "complete=a lag=30s content"},
		"its point arrives":    {with(offersB, peerHas(idB)), "base=b offered=- unrecorded"},
		"it joins": {with(peerHas(none), func(s *situation) { s.Link.Base, s.Link.Group.Joining = none, true }),
			"take"},
	}.run(t, newPrimary, OpObserve, inGroup)
}

func TestWhenAReplicaBeginsATransfer(t *testing.T) {
	noOffer := func(s *situation) { s.q.Peer.Offered = Point{} }
	lag := func(ms int64) change { return func(s *situation) { s.q.Peer.LagMs = ms } }
	cases{
		"an increment":           {nil, "begin=b pull"},
		"the first point":        {with(noPoint, lag(0)), "begin=b full=true pull"},
		"the base is gone":       {with(func(s *situation) { s.q.Peer.Base.Number = 0 }), "begin=b full=true pull"},
		"an outdated view":       {with(outdated), ""},
		"during a promotion":     {with(announced), ""},
		"an abandoned promotion": {with(func(s *situation) { s.Link.PromotingMs = 1 }), "promoting=false"},
		"not acknowledged yet":   {with(func(s *situation) { s.Link.Current = s.add(idB, blockmap.Received).ID }), ""},
		"ahead of the offer": {with(func(s *situation) { s.Link.Current, s.q.Peer.Next = idC, pointNamed(idC) }),
			""},
		"the id is in use":        {with(func(s *situation) { s.add(idB, 0) }), "NeedsResync"},
		"a smaller point":         {with(func(s *situation) { s.SizeBytes *= 2 }), "ReplicaLarger"},
		"a larger point":          {with(func(s *situation) { s.SizeBytes /= 2 }), "grow"},
		"over capacity":           {with(overLimit), "OverCapacity"},
		"another volume is tight": {with(func(s *situation) { s.OthersTight = true }), "NoSpace"},
		"it is short itself":      {with(func(s *situation) { s.Short = true }), "begin=b NoSpace pull"},
		"the table is full":       {with(tableFull), "TableFull"},
		"just after another":      {with(justBegan), ""},
		"damaged":                 {with(damaged), "begin=b ReplicaDamaged pull"},
		"a final point":           {with(peerDemoted(idB)), "begin=b NoPrimary pull"},
		"the primary is stalled":  {with(noOffer, peerIn(NoSpace)), "PeerStalled"},
		"the primary is idle":     {with(noOffer, lag(0)), "lag=0s"},
		"a negative lag":          {with(noOffer, lag(-minuteMs)), ""},
		"an overtaken lag":        {with(noOffer, lag(3*minuteMs)), ""},
		"the clock was set back":  {with(noOffer, func(s *situation) { s.Link.SyncedMs = 2 * nowMs }), "lag=120s"},
		"an incomplete set": {with(noOffer, lag(0), inGroup, func(s *situation) { s.Link.Group.Complete = idX }),
			""},
		"a complete set": {with(noOffer, lag(0), inGroup), "lag=0s"},
		"both are replicas": {with(func(s *situation) { s.q.Peer = &View{Link: link, Role: Replica} }),
			"NoPrimary"},
		"the last primary resyncs": {with(func(s *situation) {
			s.q.Peer = &View{Link: link, Role: Replica, State: ResyncWithoutPrimary}
		}), "PeerStalled"},
	}.run(t, newReplica, OpObserve)
}

func TestATransferResumesOnlyWhileItCanFinish(t *testing.T) {
	baseGone := func(s *situation) { s.q.Peer.Base.Number = 0 }
	full := func(s *situation) { s.Link.Full = true }
	yields := func(s *situation) { s.q.Yield = true }
	restored := func(s *situation) { s.q.Peer.Base = pointNamed(idX) }
	cases{
		"still offered":             {nil, "pull"},
		"another is offered":        {with(func(s *situation) { s.q.Peer.Offered = pointNamed(idC) }), "restore"},
		"deleted":                   {with(func(s *situation) { s.q.Peer.Offered.Number = 0 }), "restore"},
		"its base is gone":          {with(baseGone), "restore"},
		"a full one needs no base":  {with(baseGone, full), "pull"},
		"over capacity":             {with(overLimit, yields), "OverCapacity"},
		"a first one over capacity": {with(noPoint, full, overLimit), "OverCapacity"},
		"a first one yields":        {with(noPoint, full, overLimit, yields), "restore OverCapacity"},
		"a first one that fits":     {with(noPoint, full, yields), "pull"},
		"the peer is gone":          {with(peerGone), "restore PeerGone"},
		"said by an outdated view":  {with(peerGone, outdated), "PeerGone"},
		"the primary has diverged":  {with(restored), "restore NeedsResync"},
		"or the view is outdated":   {with(restored, outdated), ""},
	}.run(t, newReplica, OpObserve, receivesB)
}

func TestAResyncReturnsOnlyToAPointThatBothSidesHave(t *testing.T) {
	const common = "restore base=- current=a resync=false lag=30s"
	const full = "begin=b full=true pull"
	forgotten := func(s *situation) { s.Link.Base = none }
	replica := func(current ID) change {
		return func(s *situation) { s.q.Peer = &View{Link: link, Role: Replica, Current: current} }
	}
	cases{
		"a received point":        {with(forgotten), "restore current=a resync=false lag=30s"},
		"a point of its own":      {with(func(s *situation) { s.Snapshots[0].ArrivedS = 0 }), common},
		"a snapshot with that id": {with(forgotten, func(s *situation) { s.Snapshots[0].ArrivedS = 0 }), full},
		"deleted on the primary":  {with(func(s *situation) { s.q.Peer.Base.Number = 0 }), full},
		"a damaged replica":       {with(damaged), full},
		"which has the offered one": {with(damaged, func(s *situation) { s.q.Peer.Offered = pointNamed(idA) }),
			common},
		"the peer is demoted":     {with(peerDemoted(idB)), "NoPrimary"},
		"it was the last primary": {with(replica(idA)), "ResyncWithoutPrimary"},
		"of an empty replica":     {with(replica(none)), "ResyncWithoutPrimary"},
		"the peer has newer data": {with(replica(idC)), "NoPrimary"},
		"both resync":             {with(replica(idA), func(s *situation) { s.q.Peer.Resync = true }), "NoPrimary"},
	}.run(t, newReplica, OpObserve, resyncing)
}

func TestOnlyTheTransferInProgressCanEnd(t *testing.T) {
	const aborted, ends = "refused: the transfer was aborted", "take current=b lag=0s"
	cases{
		"complete":          {nil, ends},
		"repeated":          {with(func(s *situation) { s.Link.Current, s.Copying.ID = idB, none }), ""},
		"of another link":   {with(otherLink), aborted},
		"after a promotion": {with(func(s *situation) { s.Link.Role, s.Link.Current = Primary, idB }), aborted},
		"without a point":   {with(noPoint, func(s *situation) { s.q.Pull.Stream.ID = none }), aborted},
		"of another point":  {with(func(s *situation) { s.Copying.ID = idC }), aborted},
		"discarded":         {with(func(s *situation) { s.Copying.Discarded = true }), aborted},
		"and begun again":   {with(func(s *situation) { s.Gen++ }), aborted},
		"over a final point": {with(func(s *situation) { s.Snapshots[0].Flags = blockmap.Temporary }),
			"take reflag current=b lag=0s"},
		"damage remains": {with(damaged), ends},
		"a repair":       {with(damaged, resyncing), "take base=- current=b resync=false damaged=false lag=0s"},
		"part of a set":  {with(inGroup), "take current=b"},
	}.run(t, newReplica, OpEnd, receivesB, func(s *situation) {
		s.q.Pull, s.Link.IncomingMs = pullOf(&s.Result), nowMs
	})
}

func TestFindingsAboutDamageApplyOnlyToTheLinksPoints(t *testing.T) {
	about := func(id ID) change { return func(s *situation) { s.q.Point = id } }
	cases{
		"the offered point": {with(about(idB)), "unreadable=b"},
		"the base":          {with(about(idA)), "unreadable=a"},
		"an earlier point":  {with(about(idX)), ""},
		"another link":      {with(about(idB), otherLink), ""},
	}.run(t, newPrimary, OpUnreadable, offersB)

	const found = "damaged=true ReplicaDamaged"
	intact := func(s *situation) { s.q.Damaged = false }
	cases{
		"damaged":              {nil, found},
		"in the current point": {with(about(idA)), found},
		"in an earlier point":  {with(about(idX)), ""},
		"of another link":      {with(otherLink), ""},
		"promoted since":       {with(func(s *situation) { s.Link.Role = Primary }), ""},
		"without any point":    {with(noPoint), ""},
		"during its repair":    {with(resyncing), "damaged=true"},
		"beside worse trouble": {with(in(PeerGone)), "damaged=true"},
		"damaged again":        {with(damaged, in(ReplicaDamaged)), ""},
		"intact again":         {with(intact, damaged, in(ReplicaDamaged)), "damaged=false Running"},
		"intact, peer gone":    {with(intact, in(PeerGone)), ""},
	}.run(t, newReplica, OpVerdict, func(s *situation) { s.q.Damaged = true })
}

func TestStartingAndStopping(t *testing.T) {
	as := func(role Role) change { return func(s *situation) { s.q.Role = role } }
	created := func(id ID) change {
		return func(s *situation) { s.Copying = blockmap.Copy{ID: id, Discarded: true} }
	}
	join := func(group ID, members uint8) change {
		return func(s *situation) { s.q.Group, s.q.Members, s.q.Keep.Hourly, s.Link.Keep.Hourly = group, members, 1, 9 }
	}
	cases{
		"a primary":            {with(standalone, as(Primary)), "role=primary lag=0s"},
		"a volume made for it": {with(standalone, as(Replica), created(link)), "role=replica lag=0s"},
		"a volume with data":   {with(standalone, as(Replica)), "refused: the volume was not created"},
		"one made for another": {with(standalone, as(Replica), created(idX)),
			"refused: the volume was not created"},
		"repeated":                 {nil, ""},
		"a second link":            {with(otherLink), "refused: " + ErrLinked.Error()},
		"it forms a group":         {with(join(testGroup, 2)), "members=2 hourly=1"},
		"not after a stop":         {with(stopped, join(testGroup, 2)), ""},
		"a member leaves":          {with(inGroup, join(testGroup, 1)), "members=1"},
		"a late, larger count":     {with(inGroup, join(testGroup, 3)), ""},
		"a count of another group": {with(inGroup, join(idX, 1)), ""},
	}.run(t, newPrimary, OpStart)
	marked := func(s *situation) { s.Snapshots[0].Flags |= blockmap.Marked }
	cases{
		"a second link":             {with(otherLink), "refused: the volume is a replica"},
		"history is marked first":   {with(join(testGroup, 2)), "reflag"},
		"its retention never falls": {with(marked, join(testGroup, 2)), "members=2"},
	}.run(t, newReplica, OpStart)
	cases{
		"a replica stays closed": {nil, "stopped=true"},
		"during a transfer":      {with(receivesB), "restore stopped=true"},
		"another link":           {with(otherLink), ""},
		"repeated":               {with(stopped, receivesB), ""},
		"without a link":         {with(standalone, func(s *situation) { s.q.Link = none }), ""},
	}.run(t, newReplica, OpStop)
}

func TestCommandsForAPrimary(t *testing.T) {
	const notLinked, member = "refused: the volume is not replicated", "refused: the volume is replicated as a member"
	alone := func(s *situation) { s.q.Group = none }
	cases{
		"even if unchanged":       {with(unchanged), "take"},
		"after an unreadable one": {with(in(PointUnreadable)), "take Running"},
		"other trouble stays":     {with(in(PeerGone)), "take"},
		"while it receives":       {with(receivesB), "refused: no recovery point can be taken"},
		"outdated":                {with(outdated), "obsolete"},
		"without a link":          {with(standalone), notLinked},
		"for one member":          {with(inGroup, alone), member},
	}.run(t, newPrimary, OpSync)
	cases{
		"fenced":            {nil, "take role=replica offered=n current=n NoPrimary"},
		"with an offer":     {with(offersB), "take role=replica next=n current=n NoPrimary"},
		"in a group":        {with(inGroup), "take role=replica offered=n current=n complete=n NoPrimary"},
		"not fenced":        {with(func(s *situation) { s.Fenced = false }), "refused: hosts have to be fenced"},
		"while it receives": {with(receivesB), "refused: the volume is receiving"},
		"repeated":          {with(demoted), ""},
		"without a link":    {with(standalone), notLinked},
	}.run(t, newPrimary, OpDemote)
	cases{
		"a link":               {nil, "hourly=3"},
		"without a link":       {with(standalone), notLinked},
		"for a stopped member": {with(inGroup, alone, stopped), "hourly=3"},
		"for another group":    {with(inGroup, stopped, func(s *situation) { s.q.Group = idX }), member},
	}.run(t, newPrimary, OpSet, func(s *situation) { s.q.Keep.Hourly = 3 })
	cases{
		"a new set":      {with(func(s *situation) { s.add(idB, blockmap.Temporary) }), "offered=b"},
		"repeated":       {with(offersB), ""},
		"a deleted set":  {nil, "refused: the group's recovery point was deleted"},
		"after demotion": {with(demoted), "refused: the volume is a replica"},
	}.run(t, newPrimary, OpOffer, inGroup, func(s *situation) { s.q.Set = idB })
}

func TestAResyncKeepsThePreviousContentsOnce(t *testing.T) {
	cases{
		"a replica": {nil, "take base=a current=n resync=true"},
		"a member":  {with(inGroup), "take base=a current=n resync=true"},
		"damaged": {with(func(s *situation) { s.q.Damaged = true }),
			"take base=a current=n resync=true damaged=true"},
		"known as damaged":  {with(damaged), "take base=a current=n resync=true"},
		"during a transfer": {with(receivesB), "restore"},
		"already resyncing": {with(resyncing), ""},
		"a late repetition": {with(func(s *situation) { s.add(s.q.Nonce, 0) }), ""},
		"empty":             {with(noPoint), ""},
		"stopped":           {with(stopped), "refused: the volume is not replicated"},
		"without a link":    {with(standalone), "refused: the volume is not replicated"},
	}.run(t, newReplica, OpResync, func(s *situation) { s.Fenced = false })
	cases{
		"a primary": {nil, "take role=replica current=n resync=true"},
		"demoted":   {with(demoted), "take current=n resync=true"},
		"demoted without any base": {with(demoted, func(s *situation) { s.Link.Base = none }),
			"take current=n resync=true"},
	}.run(t, newPrimary, OpResync)
}

func TestAPlannedPromotionLosesNoWrite(t *testing.T) {
	refused := func(err error) string { return "refused: " + err.Error() }
	lostBlocks := func(s *situation) { s.q.Peer.Unreadable = true }
	idle := func(current ID) change {
		return func(s *situation) { s.q.Peer = &View{Link: link, Role: Replica, Current: current} }
	}
	cases{
		"it has the final point": {nil, "role=primary base=a current=- promoting=false lag=0s"},
		"not announced": {with(func(s *situation) { s.Link.PromotingMs = 0 }),
			"refused: the promotion was not"},
		"the peer is primary":     {with(peerIs(Primary)), refused(ErrPeerPrimary)},
		"the peer is gone":        {with(peerGone), refused(errEnded)},
		"stopped":                 {with(stopped), refused(errEnded)},
		"both at the same time":   {with(func(s *situation) { s.q.Peer.Promoting = true }), refused(errContended)},
		"behind":                  {with(peerDemoted(idB)), refused(ErrBehind)},
		"an unreadable final one": {with(peerDemoted(idB), lostBlocks), refused(errFinalUnreadable)},
		"an unreadable older one": {with(peerDemoted(idB), lostBlocks, peerHas(idC)), refused(ErrBehind)},
		"diverged":                {with(idle(idC)), refused(errDiverged)},
		"neither was primary":     {with(idle(none)), refused(errDiverged)},
		"damaged":                 {with(damaged), refused(errDamaged)},
		"resyncing":               {with(resyncing), refused(errResyncing)},
		"the last primary":        {with(resyncing, idle(idA)), refused(errLastPrimary)},
		"without a link":          {with(standalone), refused(ErrNoLink)},
	}.run(t, newReplica, OpPromote, announced, peerDemoted(idA))

	const undone = "role=primary current=- promoting=false"
	cases{
		"the replica is behind": {nil, undone},
		"it is empty":           {with(peerHas(none)), undone},
		"it resyncs":            {with(peerHas(idX), func(s *situation) { s.q.Peer.Resync = true }), undone},
		"it has diverged":       {with(peerHas(idX)), refused(errDiverged)},
		"the only data damaged": {with(damaged), "role=primary current=- damaged=false promoting=false"},
	}.run(t, newPrimary, OpPromote, demoted, announced)
}

func TestAForcedPromotionEndsAtACompletePoint(t *testing.T) {
	const promoted = "role=primary base=a current=-"
	at := func(name string) change { return func(s *situation) { s.add(idX, 0); s.q.At = name } }
	cases{
		"the current point":  {nil, promoted},
		"during a transfer":  {with(receivesB), "restore " + promoted},
		"another snapshot":   {with(at("x")), "restore " + promoted},
		"a missing snapshot": {with(at("y")), "refused: there is no such snapshot"},
		"no point":           {with(noPoint), "refused: no recovery point has arrived"},
		"a larger point":     {with(func(s *situation) { s.SizeBytes /= 2 }), "grow"},
		"a member": {with(inGroup, func(s *situation) { s.Link.Group.Chosen = s.add(idX, 0).ID }),
			"restore " + promoted + " complete=x"},
		"repeated":         {with(func(s *situation) { s.Link.Role = Primary }), ""},
		"and after a stop": {with(standalone, stopped), ""},
	}.run(t, newReplica, OpPromote, forced)
	cases{
		"its final point":             {nil, "role=primary current=-"},
		"another keeps the final one": {with(at("x")), "restore reflag role=primary current=-"},
	}.run(t, newPrimary, OpPromote, forced, demoted)
}

func TestAMemberRecordsOnlyTheSetThatItHolds(t *testing.T) {
	other := func(s *situation) { s.q.Set = idB }
	promoted := func(s *situation) { s.Link.Role = Primary }
	common := with(inGroup, func(s *situation) { s.q.Set, s.Link.Group.Complete = idA, none })
	for op, done := range map[Op]string{OpMark: "reflag", OpRecord: "complete=a lag=30s"} {
		cases{
			"its set":     {nil, done},
			"another set": {with(other), "obsolete"},
			"promoted":    {with(promoted), "obsolete"},
		}.run(t, newReplica, op, common...)
	}
	cases{
		"its set":       {nil, "chosen=a promoting=true"},
		"a deleted set": {with(other), "refused: its recovery point has just been deleted"},
		"a failed attempt": {with(other, func(s *situation) { s.add(idB, blockmap.Temporary) }),
			"refused: its recovery"},
		"a larger point": {with(func(s *situation) { s.SizeBytes /= 2 }), "chosen=a promoting=true grow"},
		"promoted":       {with(promoted), ""},
		"a full table":   {with(tableFull), "chosen=a promoting=true"},
		"and a transfer": {with(receivesB, tableFull), "refused: a volume can"},
		"and another set": {with(other, tableFull, func(s *situation) { s.add(idB, 0) }),
			"refused: a volume can"},
	}.run(t, newReplica, OpAnnounce, common...)
}

// Another call, or a change of role, can come between the two commits of a point.
func TestAPointIsOfferedOnlyIfItIsStillTheNewest(t *testing.T) {
	for name, c := range map[string]struct {
		op      Op
		between change
		offered bool
	}{
		"undisturbed":             {OpObserve, func(*situation) {}, true},
		"deleted":                 {OpObserve, func(s *situation) { s.Snapshots = s.Snapshots[:1] }, false},
		"a change of role":        {OpObserve, func(s *situation) { s.Link.Gen++ }, false},
		"a newer one is offered":  {OpSync, offersB, false},
		"an older one is offered": {OpObserve, func(s *situation) { s.Link.Offered = idA }, false},
		"an operator's follows":   {OpSync, func(s *situation) { s.Link.Offered = idA }, true},
	} {
		s := newPrimary(c.op)
		call := Call{Request: s.q, Local: s.Local}
		first, _ := call.Plan(&s.Result)
		point := s.add(first.Take.ID, blockmap.Temporary).ID
		call.Done(&s.Result)
		c.between(s)
		second, _ := call.Plan(&s.Result)
		if offered := second != nil && second.Link.Names(point); offered != c.offered {
			t.Errorf("%s: offered: %t", name, offered)
		}
	}
}

func TestARehearsalSeesWhatWouldStopAGroupHalfway(t *testing.T) {
	open := func(s *situation) { s.Open = true }
	rehearse := func(op Op) change { return func(s *situation) { s.q.Rehearse, s.Fenced = op, false } }
	cases{
		"demotion":          {with(rehearse(OpDemote)), ""},
		"of an open member": {with(rehearse(OpDemote), open), "refused: hosts have to be fenced"},
		"resync of one":     {with(rehearse(OpResync), open), "refused: hosts have to be fenced"},
		"with force":        {with(rehearse(OpDemote), open, forced), ""},
		"sync of one":       {with(rehearse(OpSync), open), ""},
		"with a full table": {with(rehearse(OpDemote), tableFull), "refused: a volume can"},
		"of a single volume": {with(rehearse(OpDemote), open,
			func(s *situation) { s.q.Group, s.Link.Group.ID = none, none }), ""},
	}.run(t, newPrimary, OpView, inGroup)
}
