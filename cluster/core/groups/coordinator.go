package groups

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms

	orderAgainNs   = 20 * ms  // between repetitions of an order
	proposeAgainNs = 250 * ms // between repetitions of a command
	// patienceNs is how long a call waits for its members. It leaves time to report the failure
	// before the operator's request times out.
	patienceNs = 8 * second
	// renewalNs spans the pause between two repetitions of a request.
	renewalNs = 2 * second
	// callLifeNs is how long a call is remembered, so that a repeated request gets the same result.
	callLifeNs = 15 * second
)

// Now is what the coordinator knows of the present.
type Now struct {
	Ns    int64
	Clock clustertime.Clock
	State *membership.State // as applied; read only
}

// Effects are what the coordinator's node has to do. Orders and commands may be lost.
type Effects struct {
	Orders   []Addressed
	Commands []membership.Body
	Results  []Result
	Events   []Event
}

// Addressed is an order with its receiver.
type Addressed struct {
	To raid.NodeID
	Order
}

// Result ends a request.
type Result struct {
	Request uint64
	Set     *membership.Set // the new set, or the undo set of a rollback; nil if there is none
	Err     error
}

// Event is something that happened without an operator.
type Event struct {
	Vol     raid.VolumeID // a member of the group
	Text    string
	Failed  bool
	Deletes bool
}

// Coordinator is the duty of one leader. A node that becomes leader starts with a new one.
type Coordinator struct {
	// IsReplica pauses the schedule of a group that replication has closed. It may be nil.
	IsReplica func(raid.VolumeID) bool

	now      Now
	seed     string
	nonces   uint64
	calls    []*call
	ended    map[uint64]*call // by request; only for lookups
	expiring []*call          // the same calls, in the order in which they ended
	sweepNs  int64            // when to look for abandoned sets again
	schedule scheduler
	fx       Effects
}

// New returns a coordinator. The seed must differ between all coordinators of all clusters.
func New(seed string) *Coordinator {
	c := &Coordinator{seed: seed, ended: map[uint64]*call{}}
	c.schedule = scheduler{c: c, retryNs: map[membership.GroupID]int64{}}
	return c
}

// call is a request in progress. An operation is a chain of phases.
type call struct {
	c       *Coordinator
	id      uint64 // 0: the schedule has started it
	request Request
	startNs int64
	waitNs  int64   // it waits for members, and begins attempts, for this time
	lifeNs  int64   // it is abandoned after this time
	result  *Result // nil: it is in progress

	phase   func() // does what is due, and may enter the next phase
	phaseNs int64  // when the phase began, or the call ended
	againNs int64  // when to repeat its orders or its command

	order   Order // of this phase, without Vol and Epoch
	members []member
}

// member is what a call knows of one volume.
type member struct {
	vol    raid.VolumeID
	report *Report // the owner's answer in this phase; nil: none yet
	epoch  raid.Epoch
}

// Start begins a request that has passed Check. id is not 0, and is the same if it is repeated.
func (c *Coordinator) Start(now Now, id uint64, q Request, dryRun bool) {
	c.now = now
	if old := c.ended[id]; old != nil {
		c.fx.Results = append(c.fx.Results, *old.result)
		return
	}
	if slices.ContainsFunc(c.calls, func(x *call) bool { return x.id == id }) {
		return
	}
	x := c.newCall(id, q)
	sets := now.State.Groups.Sets
	switch i := slices.IndexFunc(sets, func(s *membership.Set) bool { return s.Request == id }); {
	case i >= 0: // an earlier leader has executed it
		x.end(sets[i], nil)
	case q.Op == Take:
		startTake(x)
	default:
		startRollback(x, dryRun)
	}
}

// Renew gives a group snapshot more time. Call it after each Start while the cluster is slow but
// makes progress. Attempts thus end with the request: a later cut would contain unexpected writes.
func (c *Coordinator) Renew(id uint64) {
	for _, x := range c.calls {
		if x.id == id && x.request.Op == Take {
			ageNs := c.now.Ns - x.startNs
			x.waitNs = max(x.waitNs, ageNs+renewalNs)
			x.lifeNs = max(x.lifeNs, ageNs+callLifeNs)
		}
	}
}

func (c *Coordinator) newCall(id uint64, q Request) *call {
	x := &call{c: c, id: id, request: q, startNs: c.now.Ns, waitNs: patienceNs, lifeNs: callLifeNs}
	c.calls = append(c.calls, x)
	return x
}

// Report takes an owner's answer.
func (c *Coordinator) Report(now Now, r Report) {
	c.now = now
	for _, x := range c.calls {
		for i := range x.members {
			if m := &x.members[i]; x.result == nil && x.orderFor(m) == r.Order {
				m.report = &r
				x.phase()
				return
			}
		}
	}
}

// Step does what is due. It is called after commands have applied, and every few milliseconds.
func (c *Coordinator) Step(now Now) {
	c.now = now
	for _, x := range c.calls {
		if x.result == nil {
			x.phase()
		}
	}
	c.calls = slices.DeleteFunc(c.calls, func(x *call) bool {
		return x.result != nil || now.Ns-x.startNs > x.lifeNs
	})
	for len(c.expiring) > 0 && now.Ns-c.expiring[0].phaseNs > callLifeNs {
		delete(c.ended, c.expiring[0].id)
		c.expiring = c.expiring[1:]
	}
	c.abortAbandoned()
	c.schedule.step()
}

// Take returns the effects since its last call.
func (c *Coordinator) Take() Effects {
	fx := c.fx
	c.fx = Effects{}
	return fx
}

// abortAbandoned removes the rows that no call is taking, such as those of earlier leaders (G7).
func (c *Coordinator) abortAbandoned() {
	if c.now.Ns < c.sweepNs {
		return
	}
	for _, set := range c.now.State.Groups.Taking {
		if !slices.ContainsFunc(c.calls, func(x *call) bool { return x.order.Attempt == set.ID.Nonce() }) {
			c.sweepNs = c.now.Ns + proposeAgainNs
			c.fx.Commands = append(c.fx.Commands, &membership.SetAbort{Set: set.ID})
		}
	}
}

func (c *Coordinator) nonce() membership.Nonce {
	c.nonces++
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", c.seed, c.nonces))
	return membership.Nonce(sum[:])
}

// enter begins a phase in which the owners get an order for step. Step 0 is no order.
func (x *call) enter(step Step, phase func()) {
	x.order.Step, x.phase, x.phaseNs, x.againNs = step, phase, x.c.now.Ns, 0
	for i := range x.members {
		x.members[i].report = nil
	}
	phase()
}

func (x *call) setMembers(volumes []raid.VolumeID) {
	x.members = nil
	for _, vol := range volumes {
		x.members = append(x.members, member{vol: vol})
	}
}

func (x *call) orderFor(m *member) Order {
	o := x.order
	o.Vol, o.Epoch = m.vol, m.epoch
	return o
}

// followOwners forgets the answers of owners that have been replaced, so that the next ones are
// asked. It returns an error if a member was deleted.
func (x *call) followOwners() error {
	for i := range x.members {
		m := &x.members[i]
		v := x.c.now.State.Volume(m.vol)
		if v == nil {
			return fmt.Errorf("volume %d was deleted: %w", m.vol, membership.ErrNotFound)
		}
		if v.Data.Epoch != m.epoch {
			m.epoch, m.report = v.Data.Epoch, nil
		}
	}
	return nil
}

// ask sends the phase's order to the owners that have not answered it. It returns the first member
// that has not, or nil, and the first error among the answers.
func (x *call) ask() (silent *member, err error) {
	now := x.c.now
	due := x.due(orderAgainNs)
	for i := len(x.members) - 1; i >= 0; i-- {
		switch m := &x.members[i]; {
		case m.report == nil:
			silent = m
			if v := now.State.Volume(m.vol); due && v != nil && v.Data.Owner != 0 {
				x.c.fx.Orders = append(x.c.fx.Orders, Addressed{v.Data.Owner, x.orderFor(m)})
			}
		case m.report.Err != "":
			err = refusal.WithCode(m.report.Code, errors.New(m.report.Err))
		}
	}
	return silent, err
}

// propose proposes the phase's command, and repeats it because it may be lost.
func (x *call) propose(command membership.Body) {
	if x.due(proposeAgainNs) {
		x.c.fx.Commands = append(x.c.fx.Commands, command)
	}
}

func (x *call) due(everyNs int64) bool {
	if x.c.now.Ns < x.againNs {
		return false
	}
	x.againNs = x.c.now.Ns + everyNs
	return true
}

func (x *call) impatient() bool { return x.c.now.Ns-x.startNs > x.waitNs }

var errSiteOff = errors.New("the site is switched off, so the volumes are not served; to switch it on: clade site on")

// notReady is the error for a member whose owner has not answered in time.
func (x *call) notReady(m *member) error {
	v := x.c.now.State.Volume(m.vol)
	if v != nil && v.Resting() {
		return errSiteOff
	}
	return fmt.Errorf("volume %s is not accepting writes: it may be suspended, or have no owner; see clade status",
		x.c.now.State.VolumeName(m.vol))
}

func (x *call) end(set *membership.Set, err error) {
	c := x.c
	x.result = &Result{x.id, set, err}
	x.phaseNs = c.now.Ns
	if x.id == 0 {
		c.schedule.ended(x.request.Group, err)
		return
	}
	c.ended[x.id], c.expiring = x, append(c.expiring, x)
	c.fx.Results = append(c.fx.Results, *x.result)
}
