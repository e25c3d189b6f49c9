package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"clade/integration/need"
)

// TestUpDownLeavesNothing: two labs side by side, what status says of them, and what is left afterwards (newLab checks that).
func TestUpDownLeavesNothing(t *testing.T) {
	before, err := net.Interfaces()
	must(t, err)
	a := newLab(t, Spec{Nodes: 3, Slots: 2, SANPaths: 2})
	b := newLab(t, Spec{Nodes: 1, Layout: "1+0", MTU: 1500})
	after, err := net.Interfaces()
	must(t, err)
	names := []string{clusterNIC, clusterBridge, switchPort("n1", -1), sanNIC(0), sanBridge(0), switchPort("n1", 0), switchPort("ini", 0)}
	for _, x := range after { // other programs may make some of their own meanwhile
		if slices.Contains(names, x.Name) && !slices.ContainsFunc(before, func(y net.Interface) bool { return x.Name == y.Name }) {
			t.Errorf("the machine itself has the lab's interface %s", x.Name)
		}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	must(t, err)
	if !strings.Contains(string(mounts), " "+netnsDir+" ") {
		t.Errorf("%s is no mount of its own: the machine's first `ip netns add` would hide the lab's namespaces", netnsDir)
	}
	status := func(l *Lab, wrong func(*Report) error) { // a busy machine may be late with an answer or a heartbeat
		t.Helper()
		must(t, patiently(within(t, ample), func() error {
			r, err := l.Status(t.Context())
			if err == nil {
				err = wrong(r)
			}
			return err
		}))
	}
	status(a, func(r *Report) error {
		if len(r.Volumes) != 2 || r.Volumes[0].Owner == "" || r.Volumes[0].Health != "healthy" || len(r.Volumes[0].ServingMACs) != 2*4 {
			return fmt.Errorf("volumes of the first lab: %+v", r.Volumes)
		}
		for _, n := range r.Nodes {
			if n.Pid == 0 || n.GuardianPid == 0 || n.Pid == n.GuardianPid || n.State != "up" || len(n.Interfaces) != 3 {
				return fmt.Errorf("node of the first lab: %+v", n)
			}
			s, err := a.AskNode(t.Context(), n.Name)
			if err != nil {
				return err
			}
			if s.Pid != n.Pid {
				return fmt.Errorf("%s says that it is process %d; status says %d", n.Name, s.Pid, n.Pid)
			}
		}
		return nil
	})
	reopened, err := Open(b.Spec.Name)
	must(t, err)
	status(reopened, func(r *Report) error {
		if len(r.Volumes) != 1 || r.Volumes[0].Owner != "n1" {
			return fmt.Errorf("second lab, opened by name: %+v", r)
		}
		return nil
	})
}

// TestReportFields: scripts read these names.
func TestReportFields(t *testing.T) {
	raw, err := json.Marshal(Report{Nodes: []NodeReport{{}}, Volumes: []VolumeReport{{}}})
	must(t, err)
	var top map[string]json.RawMessage
	must(t, json.Unmarshal(raw, &top))
	check := func(what string, m map[string]json.RawMessage, want ...string) {
		slices.Sort(want)
		if got := slices.Sorted(maps.Keys(m)); !slices.Equal(got, want) {
			t.Errorf("%s has fields %v, want %v", what, got, want)
		}
	}
	check("a lab", top, "name", "dir", "shelf", "nodes", "initiator", "san", "volumes")
	var list []map[string]json.RawMessage
	must(t, json.Unmarshal(top["nodes"], &list))
	check("a node", list[0], "name", "pid", "guardian_pid", "netns", "interfaces", "admin", "log", "state")
	list = nil // else the fields of before stay
	must(t, json.Unmarshal(top["volumes"], &list))
	check("a volume", list[0], "slot", "address", "size", "layout", "owner", "epoch", "serving_macs", "health")
	var one map[string]json.RawMessage
	must(t, json.Unmarshal(top["initiator"], &one))
	check("the initiator", one, "netns", "interface")
	one = nil
	must(t, json.Unmarshal(top["san"], &one))
	check("the SAN", one, "netns", "bridge")
}

// TestSweep: a lab whose maker is gone is swept away, one whose maker lives is not.
func TestSweep(t *testing.T) {
	l := newLab(t, Spec{Nodes: 1, Layout: "1+0"})
	if swept, err := Sweep(); err != nil || slices.Contains(swept, l.Spec.Name) {
		t.Fatalf("swept %v, %v, although its maker lives", swept, err)
	}
	// A killed maker's lock is free, and its lab.json says that it was not done.
	l.Phase = phaseMaking
	must(t, l.save())
	l.release()
	must(t, patiently(within(t, ample), func() error { // whoever makes a lab on this machine now sweeps as well
		if _, err := Sweep(); err != nil {
			return err
		}
		if _, err := Open(l.Spec.Name); !errors.Is(err, ErrNoLab) {
			return errors.New("a lab that is to be swept is still there")
		}
		return nil
	}))
	if left := l.leftOvers(); len(left) > 0 {
		t.Errorf("swept, but there are still %v", left)
	}
}

// A sweep briefly locks every entry of the registry, also one that a new lab has just created.
func TestClaimDuringSweeps(t *testing.T) {
	need.Root(t, "for the registry of labs")
	dir := need.ShortDir(t, "cl-")
	spec := Spec{Name: filepath.Base(dir), Dir: filepath.Join(dir, "lab")}.WithDefaults()
	var sweeper sync.WaitGroup
	t.Cleanup(sweeper.Wait)
	sweeper.Go(func() {
		for t.Context().Err() == nil {
			_, _ = sweepOne(spec.Name) // the entry may vanish at any moment
		}
	})
	for range 500 {
		l, err := claim(spec, nil, func(string) {})
		must(t, err)
		l.unclaim()
	}
}

// TestForeignProcessIsSafe: a lab signals nobody whose mark or start time is not its own.
func TestForeignProcessIsSafe(t *testing.T) {
	l := &Lab{State: State{Mark: "0123", Spec: Spec{Name: "x"}, Nodes: []Member{{Name: "n1"}}}}
	self, err := readProcess(os.Getpid())
	must(t, err)
	must(t, l.signal("n1", self, unix.SIGKILL)) // this process has no such mark: it lives on
	ps, err := l.processesOf("n1")
	must(t, err)
	if len(ps) > 0 {
		t.Errorf("processes of a lab that has none: %v", ps)
	}
}

func TestSpecRefuses(t *testing.T) {
	for name, s := range map[string]Spec{
		"layout wider than the cluster": {Nodes: 3, Layout: "4+2"},
		"no layout":                     {Layout: "three"},
		"name with a slash":             {Name: "a/b"},
		"too many nodes":                {Nodes: 99},
		"directory too long":            {Dir: filepath.Join("/tmp", string(make([]byte, 120)))},
	} {
		if err := s.WithDefaults().Validate(); err == nil {
			t.Errorf("%s: not refused", name)
		}
	}
	if err := (Spec{}).WithDefaults().Validate(); err != nil {
		t.Error(err)
	}
}

// TestMakeDirKeepsForeignFiles: a directory with anything else in it is not taken.
func TestMakeDirKeepsForeignFiles(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "precious")
	must(t, os.WriteFile(precious, nil, 0o600))
	if err := (&Lab{State: State{Spec: Spec{Dir: dir}}}).makeDir(func(string) {}); err == nil {
		t.Error("a directory in use was taken")
	}
	if _, err := os.Stat(precious); err != nil {
		t.Error(err)
	}
}

// TestTheFilesOfAnEarlierLabAreReplacedWithAWord: after a restart of the machine they are all that is left of it.
func TestTheFilesOfAnEarlierLabAreReplacedWithAWord(t *testing.T) {
	dir, said := t.TempDir(), ""
	l := &Lab{State: State{Spec: Spec{Name: "x", Dir: dir}, Nodes: []Member{{Name: "n1"}}}}
	must(t, l.makeDir(func(s string) { said += s }))
	if said != "" {
		t.Errorf("a new lab says %q", said)
	}
	must(t, os.MkdirAll(filepath.Join(dir, "n1", "data"), 0o755))
	must(t, l.makeDir(func(s string) { said += s }))
	if _, err := os.Stat(filepath.Join(dir, "n1")); !os.IsNotExist(err) || !strings.Contains(said, dir) {
		t.Errorf("%v, said %q", err, said)
	}
}

// Each 'clade lab fault' has its own copy of the state, from when it began.
func TestCommandsInParallelKeepEachOthersChanges(t *testing.T) {
	l := &Lab{State: State{Spec: Spec{Name: "x", Dir: t.TempDir()},
		Nodes: []Member{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}}}
	must(t, l.save())
	errs := make(chan error, len(l.Nodes))
	for _, n := range l.Nodes {
		command := &Lab{State: State{Spec: l.Spec, Nodes: slices.Clone(l.Nodes)}}
		go func() { errs <- command.Install(n.Name, "clade-"+n.Name) }()
	}
	for range l.Nodes {
		must(t, <-errs)
	}
	stored, err := readState(l.Spec.Dir)
	must(t, err)
	for _, n := range l.Nodes {
		if got := stored.binaryOf(n.Name); got != "clade-"+n.Name {
			t.Errorf("%s runs %q", n.Name, got)
		}
	}
}

// TestALabNeedsRoutesOnly: not every kernel has the modules for the other kinds of netlink, such as xfrm_user.
func TestALabNeedsRoutesOnly(t *testing.T) {
	need.Root(t, "for a network namespace")
	name := fmt.Sprintf("clade-netlink-%d", os.Getpid())
	must(t, makeNamespace(name))
	defer func() { must(t, removeNamespace(name)) }()
	s, err := openSpace(name)
	must(t, err)
	defer s.close()
	if s.handle.SupportsNetlinkFamily(unix.NETLINK_XFRM) || !s.handle.SupportsNetlinkFamily(unix.NETLINK_ROUTE) {
		t.Error("it asks for more than routes, or not for them")
	}
}
