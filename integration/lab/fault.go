package lab

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Fault is something that happens to a node.
type Fault string

// The faults, and their opposites.
const (
	FaultKill             Fault = "kill"               // SIGKILL of the worker: the guardian proves its death to the others and exits
	FaultKillAll          Fault = "kill-all"           // of worker and guardian: there is no proof of death, as when a machine dies
	FaultStop             Fault = "stop"               // SIGSTOP of all its processes: a machine that pauses
	FaultCont             Fault = "cont"               // SIGCONT
	FaultRestart          Fault = "restart"            // starts it if it does not run
	FaultPowerLoss        Fault = "powerloss"          // SIGKILL of everything; with Spec.VolatileCache, unsynced bytes are lost too
	FaultCutSAN           Fault = "cut-san"            // pulls its SAN cables: no carrier
	FaultCutCluster       Fault = "cut-cluster"        // pulls its cluster cable
	FaultCutSANOneway     Fault = "cut-san-oneway"     // it can send on the SAN, but hears nothing; the carrier stays
	FaultCutClusterOneway Fault = "cut-cluster-oneway" // the same on the cluster network
	FaultMuteSAN          Fault = "mute-san"           // it hears everything on the SAN, but cannot be heard; the carrier stays
	FaultMuteCluster      Fault = "mute-cluster"       // the same on the cluster network
	FaultSmallFrames      Fault = "small-frames"       // its switch ports on the SAN lose large frames, and carry small ones
	FaultCutHosts         Fault = "cut-hosts"          // pulls its cable to the NVMe hosts
	FaultHeal             Fault = "heal"               // takes all cuts back
)

// Faults lists all faults.
func Faults() []Fault {
	return []Fault{FaultKill, FaultKillAll, FaultStop, FaultCont, FaultRestart, FaultPowerLoss, FaultCutSAN, FaultCutCluster,
		FaultCutSANOneway, FaultCutClusterOneway, FaultMuteSAN, FaultMuteCluster, FaultSmallFrames, FaultCutHosts,
		FaultHeal}
}

// AllNodes stands for every node of a lab.
const AllNodes = "all"

// Do lets a fault happen to a node, or at once to those of a machine or to AllNodes. Any goroutine may call it.
func (l *Lab) Do(f Fault, node string) error {
	if !slices.Contains(Faults(), f) {
		return &UsageError{fmt.Errorf("lab: no fault %q: there are %v", f, Faults())}
	}
	if f == FaultCutHosts && !l.Spec.NVMe {
		return &UsageError{fmt.Errorf("lab: %s needs a lab with --nvme; for AoE hosts, use %s", f, FaultCutSAN)}
	}
	onSAN := []Fault{FaultCutSAN, FaultCutSANOneway, FaultMuteSAN, FaultSmallFrames}
	if l.Spec.NoSAN && slices.Contains(onSAN, f) {
		return &UsageError{fmt.Errorf("lab: %s needs a SAN; for NVMe hosts, use %s", f, FaultCutHosts)}
	}
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	if node == AllNodes && slices.Contains([]Fault{FaultKill, FaultKillAll, FaultPowerLoss, FaultStop, FaultCont}, f) {
		hit = slices.DeleteFunc(hit, func(i int) bool { // a dead node must not save the others
			ps, err := l.processesOf(l.Nodes[i].Name)
			return err == nil && len(ps) == 0
		})
	}
	switch f {
	case FaultKillAll, FaultPowerLoss:
		return l.endAtOnce(hit)
	}
	cable := !slices.Contains([]Fault{FaultKill, FaultStop, FaultCont, FaultRestart}, f)
	var errs []error
	for k, i := range hit {
		if !cable || k == 0 || l.Nodes[i].Nth == 0 { // a machine's nodes share their cables
			errs = append(errs, l.doOne(f, i, node))
		}
	}
	if f == FaultKill && errors.Join(errs...) == nil { // the guardians exit by themselves; who restarts a node wants it to be gone
		for _, i := range hit {
			errs = append(errs, l.AwaitExit(l.Nodes[i].Name, killMax))
		}
	}
	return errors.Join(errs...)
}

// doOne lets a fault happen to node i, which was asked for as node: by its name, or among others.
func (l *Lab) doOne(f Fault, i int, node string) error {
	name := l.Nodes[i].Name
	switch f {
	case FaultKill:
		return l.killWorker(i)
	case FaultStop:
		return l.signalAll([]int{i}, unix.SIGSTOP)
	case FaultCont:
		return l.signalAll([]int{i}, unix.SIGCONT)
	case FaultRestart:
		ps, err := l.processesOf(name)
		if err != nil {
			return err
		}
		if len(ps) > 0 {
			if node != name {
				return nil
			}
			return fmt.Errorf("lab: %s runs already (process %d)", name, ps[0].Pid)
		}
		return l.Serve(i)
	case FaultCutSAN:
		return l.eachCable(i, true, false, cutCable)
	case FaultCutCluster:
		return l.eachCable(i, false, true, cutCable)
	case FaultCutSANOneway:
		return l.eachCable(i, true, false, deafenCable)
	case FaultCutClusterOneway:
		return l.eachCable(i, false, true, deafenCable)
	case FaultMuteSAN:
		return l.eachCable(i, true, false, muteCable)
	case FaultMuteCluster:
		return l.eachCable(i, false, true, muteCable)
	case FaultSmallFrames:
		return l.eachCable(i, true, false, l.narrowCable)
	case FaultCutHosts:
		return l.routerCable(i, cutCable)
	case FaultHeal:
		return errors.Join(l.eachCable(i, true, true, healCable), l.eachCable(i, true, true, l.Spec.limitLink),
			l.routerCable(i, healCable), l.routerCable(i, l.Spec.limitLink))
	}
	panic(fmt.Sprintf("lab: fault %q is listed but not done", f))
}

// killWorker kills the worker of a node.
func (l *Lab) killWorker(i int) error {
	n := &l.Nodes[i]
	guardian, worker, err := l.pair(n)
	if err != nil {
		return err
	}
	if worker.Pid == 0 {
		return fmt.Errorf("lab: %s has no worker to kill (guardian: process %d)", n.Name, guardian.Pid)
	}
	return l.signal(n.Name, worker, unix.SIGKILL)
}

// endRunning cuts the power of those of the nodes that run.
func (l *Lab) endRunning(nodes []int) error {
	return l.endAtOnce(slices.DeleteFunc(slices.Clone(nodes), func(i int) bool {
		n, err := l.Running(l.Nodes[i].Name)
		return err == nil && n == 0
	}))
}

func (l *Lab) endAtOnce(hit []int) error {
	// All are stopped first: a guardian must not tell of a death that it would not have survived, and no node may go on while
	// the next one is looked for.
	if err := l.signalAll(hit, unix.SIGSTOP); err != nil {
		return err
	}
	if err := l.signalAll(hit, unix.SIGKILL); err != nil {
		return err
	}
	for _, i := range hit {
		if err := l.AwaitExit(l.Nodes[i].Name, killMax); err != nil {
			return err
		}
	}
	return nil
}

// signalAll sends a signal to all processes of some nodes. They are looked for first, so that they are hit close together.
func (l *Lab) signalAll(hit []int, sig unix.Signal) error {
	var errs []error
	found := make([][]Process, len(hit))
	for k, i := range hit {
		ps, err := l.processesOf(l.Nodes[i].Name)
		errs = append(errs, err)
		if err == nil && len(ps) == 0 && sig != unix.SIGKILL {
			errs = append(errs, fmt.Errorf("lab: %s does not run", l.Nodes[i].Name))
		}
		found[k] = ps
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for k, i := range hit {
		for _, p := range found[k] {
			errs = append(errs, l.signal(l.Nodes[i].Name, p, sig))
		}
	}
	return errors.Join(errs...)
}

// eachCable does something to the switches' ends of a node's cables.
func (l *Lab) eachCable(i int, san, cluster bool, do func(*space, netlink.Link) error) error {
	name := l.Nodes[i].Place()
	for p := 0; san && p < l.Spec.SANPaths; p++ {
		if err := oneCable(l.SANNamespace(), switchPort(name, p), do); err != nil {
			return err
		}
	}
	if cluster {
		return oneCable(l.clusterNamespace(), switchPort(name, -1), do)
	}
	return nil
}

func oneCable(namespace, port string, do func(*space, netlink.Link) error) error {
	s, err := openSpace(namespace)
	if err != nil {
		return err
	}
	defer s.close()
	link, err := s.handle.LinkByName(port)
	if err == nil {
		err = do(s, link)
	}
	if err != nil {
		return fmt.Errorf("lab: port %s in %s: %w", port, s.name, err)
	}
	return nil
}

// CutSANPath pulls one of a node's SAN cables, from 0; FaultHeal puts it back.
func (l *Lab) CutSANPath(node string, path int) error { return l.oneSANPath(node, path, cutCable) }

// oneSANPath does something to the switch's end of one of a node's SAN cables.
func (l *Lab) oneSANPath(node string, path int, do func(*space, netlink.Link) error) error {
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	if path < 0 || path >= l.Spec.SANPaths {
		return fmt.Errorf("lab: %s has no SAN path %d: it has %d", node, path, l.Spec.SANPaths)
	}
	return oneCable(l.SANNamespace(), switchPort(l.Nodes[hit[0]].Place(), path), do)
}

func cutCable(s *space, link netlink.Link) error { return s.handle.LinkSetDown(link) }

// deafBytes is the size of a frame that a deaf port still lets through: less than any Ethernet header.
const deafBytes = 8

// deafenCable lets the switch drop, silently, everything that it should send to the node: a token bucket whose burst is
// smaller than any frame.
func deafenCable(s *space, link netlink.Link) error {
	const rate = 1000 // bytes a second; it never comes to that
	return s.tokenBucket(link, rate, deafBytes, deafBytes)
}

func healCable(s *space, link netlink.Link) error {
	list, err := s.handle.QdiscList(link)
	if err != nil {
		return err
	}
	for _, q := range list {
		_, deaf := q.(*netlink.Tbf)
		if deaf || q.Type() == "clsact" {
			if err := s.handle.QdiscDel(q); err != nil {
				return err
			}
		}
	}
	return s.handle.LinkSetUp(link)
}
