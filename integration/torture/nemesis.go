package torture

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"clade/aoe"
	"clade/cluster/poll"
	"clade/integration/lab"
	"clade/membership"
	"clade/store/device"
)

// exitMax is how long a process may take to end that was killed, or whose child was.
const exitMax = time.Minute

// nemesis injects the faults of a plan into a lab, and ends them. Only one goroutine may use it.
type nemesis struct {
	lab *lab.Lab
	log func(format string, args ...any)
	hit map[string]bool // machines that are hurt now

	tolerated  int // how many machines the volumes may lose
	cachesLost int // power cuts in which a disk has lost something
}

// struck is an act with the node or machine that it hit, "all" for all.
type struck struct {
	act
	node  string
	place string // the machine of that node
	slot  uint8  // of a handoff
	path  int    // of CutSANPath, SmallFrames and MACLost
}

// choose says which node an act hits: one that nothing else happens to.
func (n *nemesis) choose(ctx context.Context, a act) (struck, error) {
	s := struck{act: a, node: lab.AllNodes, place: lab.AllNodes, slot: uint8(1 + a.number%n.lab.Spec.Slots), path: a.number % n.lab.Spec.SANPaths}
	if a.all || a.kind == CapDisks || a.kind == SlowLog { // slowness may come beside any other fault
		return s, nil
	}
	if a.kind == DiskFull {
		s.node = n.lab.SmallFSNode()
		if s.place = n.lab.Nodes[lab.Named(n.lab.Nodes, s.node)[0]].Place(); n.hit[s.place] {
			return s, errBusy
		}
		return s, nil
	}
	nodes := len(n.lab.Nodes)
	if slices.Contains([]Kind{DiskReads, DiskWrites, StallDisks, Handoff, SlowCard, SmallFrames, MACLost}, a.kind) {
		nodes = n.lab.Spec.Nodes // a witness has no disks and serves nothing
	}
	at := a.number % nodes
	if a.role != anyone && a.kind != Handoff && a.kind != SlowCard {
		name, err := n.find(ctx, a, s.slot)
		if err != nil {
			return s, err
		}
		for i := range nodes {
			if n.lab.Nodes[i].Name == name {
				at = i
			}
		}
	}
	for range nodes {
		if s.node, s.place = n.lab.Nodes[at].Name, n.lab.Nodes[at].Place(); !n.hit[s.place] {
			if hitsMachine(a) {
				s.node = s.place
			}
			return s, nil
		}
		at = (at + 1) % nodes
	}
	return s, errBusy
}

// hitsMachine reports whether an act hits all nodes of a machine: its power and its cables are theirs together. A pause or a drain may be either's.
func hitsMachine(a act) bool {
	switch a.kind {
	case KillWorker, Handoff, SlowCard, DiskReads, DiskWrites:
		return false
	case Pause, Drain:
		return a.number>>10%2 == 0 // its low bits have chosen the node
	}
	return true
}

// errBusy says that every node that an act could hit is hurt already.
var errBusy = errors.New("nobody is left to hit")

// find returns the node in a role, nothing if there is none now.
func (n *nemesis) find(ctx context.Context, a act, slot uint8) (string, error) {
	st, err := n.lab.AskCluster(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return "", err
		}
		return "", nil // in the middle of a fault: any node will do
	}
	if a.role == theLeader && a.kind != Handoff && a.kind != SlowCard {
		return st.LeaderName, nil
	}
	for i := range st.Volumes {
		if st.Volumes[i].Slot == membership.Slot(slot) {
			return st.Volumes[i].OwnerName, nil
		}
	}
	return "", nil
}

// begin lets an act happen.
func (n *nemesis) begin(ctx context.Context, s struck) error {
	n.log("%s: %s, for %s", s.node, s.kind, s.hold)
	n.hit[s.place] = true
	l := n.lab
	switch s.kind {
	case CutSANPath:
		return l.CutSANPath(s.node, s.path)
	case SmallFrames:
		return l.SmallFramesOnly(s.node, s.path)
	case MACLost:
		return n.loseMAC(ctx, s)
	case Drain:
		return operator(ctx, func() error { return l.Drain(ctx, s.node, false) })
	case Handoff:
		return operator(ctx, func() error { return n.handoff(ctx, s) })
	case DiskWrites:
		return l.DiskFault(ctx, s.node, 0, false, true, true)
	case DiskReads:
		return l.DiskFault(ctx, s.node, 0, true, false, false)
	case CapDisks:
		return l.CapDisks(s.node, device.Caps{IOPS: 100, BytesPerSecond: 16e6})
	case SlowLog:
		return l.SlowLog(s.node, 200*time.Millisecond)
	case SlowCluster:
		return l.SlowCluster(s.node, 100e6)
	case StallDisks:
		return l.StallDisks(s.node, s.hold)
	case FlapSAN: // it fails a second time, until the act ends
		err := l.FlapSAN(s.node, time.Second)
		poll.Sleep(ctx, s.hold/2)
		return errors.Join(err, l.Do(lab.FaultCutSAN, s.node))
	case SlowCard:
		if err := l.SlowCard(s.node, 2*time.Second); err != nil {
			return err
		}
		return operator(ctx, func() error { return n.handoff(ctx, s) })
	case DiskFull:
		return l.Fill(s.node)
	case Restore, RestoreAfterOutage:
		return n.restore(ctx, s.act)
	case DataCaches, SystemCaches:
		lost, err := n.loseCaches(ctx, s.act)
		if lost {
			n.cachesLost++
		}
		return err
	case LoseMost:
		return l.LoseDirectories(n.most(s)...)
	}
	return l.Do(faults[s.kind], s.node)
}

// loseMAC has a node's switch port drop what is for one of a volume's MACs.
func (n *nemesis) loseMAC(ctx context.Context, s struck) error {
	var mac aoe.MAC
	if err := lab.Await(ctx, n.lab, fmt.Sprintf("the volume in slot %d", s.slot), func(st *lab.NodeStatus) bool {
		for i := range st.Volumes {
			if v := &st.Volumes[i]; v.Slot == membership.Slot(s.slot) {
				mac = v.ServingMACs[s.path*v.MACsPerPath+s.number%v.MACsPerPath]
				return true
			}
		}
		return false
	}); err != nil {
		return err
	}
	return n.lab.LoseMAC(s.node, s.path, mac)
}

// most returns a majority of the nodes, without the one on which the cluster is founded anew.
func (n *nemesis) most(s struck) (names []string) {
	nodes := n.lab.Nodes
	for i := range len(nodes)/2 + 1 {
		names = append(names, nodes[(s.number%n.lab.Spec.Nodes+1+i)%len(nodes)].Name)
	}
	return names
}

// handoffMax is how long the nemesis waits for a handoff.
const handoffMax = 3 * time.Second

// handoff moves a slot to a node, unless it is there already. The leader spreads volumes evenly and may move it, or another one, back at once. Then
// the command waits without success, which is no violation: only what initiators notice counts.
func (n *nemesis) handoff(ctx context.Context, s struck) error {
	owner, err := n.find(ctx, s.act, s.slot)
	if err != nil || owner == s.node {
		return err
	}
	short, cancel := context.WithTimeout(ctx, handoffMax)
	defer cancel()
	if err := n.lab.Handoff(short, s.slot, s.node); err != nil && short.Err() == nil {
		return err
	}
	return nil
}

// faults are those that the lab knows as they are.
var faults = map[Kind]lab.Fault{
	KillWorker: lab.FaultKill, KillMachine: lab.FaultKillAll, Pause: lab.FaultStop, CutSAN: lab.FaultCutSAN, DeafSAN: lab.FaultCutSANOneway,
	MuteSAN: lab.FaultMuteSAN, CutCluster: lab.FaultCutCluster, DeafCluster: lab.FaultCutClusterOneway, MuteCluster: lab.FaultMuteCluster,
	PowerLoss: lab.FaultPowerLoss, PowerLossAll: lab.FaultPowerLoss, RestartAll: lab.FaultKill,
	CutHosts: lab.FaultCutHosts,
}

// end takes an act back.
func (n *nemesis) end(ctx context.Context, s struck) error {
	delete(n.hit, s.place)
	l := n.lab
	switch s.kind {
	case Pause:
		return l.Do(lab.FaultCont, s.node)
	case CutSAN, CutSANPath, SmallFrames, MACLost, DeafSAN, MuteSAN, CutCluster, DeafCluster, MuteCluster, CutHosts,
		SlowCluster, FlapSAN:
		return l.Do(lab.FaultHeal, s.node)
	case CapDisks:
		return l.CapDisks(s.node, l.Spec.DiskCaps())
	case SlowLog:
		return l.SlowLog(s.node, 0)
	case Drain:
		return operator(ctx, func() error { return l.Drain(ctx, s.node, true) })
	case SlowCard:
		return l.SlowCard(s.node, 0)
	case Handoff, StallDisks:
		return nil
	case DiskFull:
		if err := l.Unfill(s.node); err != nil {
			return err
		}
		return n.again(s.node)
	case DiskWrites, DiskReads:
		return n.again(s.node) // the faults end with the process
	case KillWorker, KillMachine, PowerLoss, PowerLossAll, RestartAll:
		for _, i := range lab.Named(l.Nodes, s.node) {
			if err := l.AwaitExit(l.Nodes[i].Name, exitMax); err != nil {
				return err
			}
		}
		return l.Do(lab.FaultRestart, s.node)
	case Restore:
		return l.Do(lab.FaultRestart, lab.AllNodes)
	case RestoreAfterOutage:
		return n.startRestoredFirst(ctx, s.act)
	case DataCaches, SystemCaches:
		return n.startAfterLostCaches(ctx, s.act)
	case LoseMost:
		_, err := l.Recover(ctx, l.Nodes[s.number%l.Spec.Nodes].Name)
		return err
	}
	return fmt.Errorf("torture: %q has no end", s.kind)
}

// again ends what is left of a node, which may be nothing, and starts it.
func (n *nemesis) again(node string) error {
	if err := n.lab.Do(lab.FaultPowerLoss, node); err != nil {
		if left, rerr := n.lab.Running(node); rerr != nil || left > 0 {
			return errors.Join(err, rerr)
		}
	}
	return n.lab.Do(lab.FaultRestart, node)
}

// operatorTries is how often an operator tries a command before giving up; each try waits longer.
const operatorTries = 20

// operator repeats a command that was refused: what moves volumes may have to wait for a volume that is on the move already.
func operator(ctx context.Context, do func() error) error {
	var err error
	for try := range operatorTries {
		if err = do(); err == nil {
			return nil
		}
		if !poll.Sleep(ctx, time.Duration(try+1)*200*time.Millisecond) {
			return err
		}
	}
	return err
}
