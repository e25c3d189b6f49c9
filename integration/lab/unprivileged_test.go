package lab

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/integration/inprocess"
	"clade/integration/need"
	"clade/integration/wait"
)

// userSite is a directory in which an ordinary user runs nodes on the loopback interface.
type userSite struct {
	t     *testing.T
	dir   string
	user  *syscall.Credential      // nil: the test's own
	nodes map[string][]*os.Process // the guardian, then the worker
}

func newUserSite(t *testing.T) *userSite {
	s := &userSite{t: t, dir: need.ShortDir(t, "cu-"), nodes: map[string][]*os.Process{}}
	must(t, exec.Command("cp", need.Clade(t), s.path("clade")).Run())
	if os.Geteuid() == 0 {
		const nobody = 65534
		s.user = &syscall.Credential{Uid: nobody, Gid: nobody}
		must(t, os.Chown(s.dir, nobody, nobody))
	}
	t.Cleanup(func() {
		for name := range s.nodes {
			s.kill(name)
		}
	})
	return s
}

func (s *userSite) path(name string) string { return filepath.Join(s.dir, name) }

func (s *userSite) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(within(s.t, ample), s.path("clade"), strings.Fields(line)...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user}
	return cmd
}

// run returns the standard output of a command that must succeed without a warning.
func (s *userSite) run(line string) []byte {
	s.t.Helper()
	var complaints strings.Builder
	cmd := s.command(line)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil || strings.Contains(complaints.String(), "warning") {
		s.t.Fatalf("clade %s: %v\n%s%s", line, err, out, &complaints)
	}
	return out
}

func (s *userSite) says(line string, code int, text string) {
	s.t.Helper()
	cmd := s.command(line)
	if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !bytes.Contains(out, []byte(text)) {
		s.t.Errorf("clade %s: %v, want %d and %q:\n%s", line, cmd.ProcessState, code, text, out)
	}
}

// relaxTiming allows for the nodes of other labs, which run at a higher priority.
func (s *userSite) relaxTiming(name string) {
	cfg, err := config.Load(s.path(name))
	must(s.t, err)
	inprocess.RelaxTiming(&cfg)
	must(s.t, config.Save(s.path(name), cfg))
	must(s.t, os.Chmod(s.path(name+"/config.toml"), 0o644)) // it may now belong to root
}

func (s *userSite) start(name string) {
	log, err := os.Create(s.path(name + ".log"))
	must(s.t, err)
	defer log.Close()
	cmd := s.command("serve --dir " + name)
	cmd.Stderr = log
	must(s.t, cmd.Start())
	s.nodes[name] = []*os.Process{cmd.Process}
	worker, err := os.FindProcess(s.await(name, "a lease", func(st *NodeStatus) bool { return st.LeaseValid }).Pid)
	must(s.t, err)
	s.nodes[name] = append(s.nodes[name], worker)
}

func (s *userSite) kill(name string) {
	for _, p := range s.nodes[name] {
		p.Kill()
	}
	s.nodes[name][0].Wait()
	delete(s.nodes, name)
	log, _ := os.ReadFile(s.path(name + ".log"))
	must(s.t, CheckLog(log))
	if line := regexp.MustCompile(`WARN.*(SAN|MTU|CAP_).*`).Find(log); line != nil {
		s.t.Errorf("%s logs %s", name, line)
	}
}

func (s *userSite) await(node, what string, holds func(*NodeStatus) bool) (st *NodeStatus) {
	s.t.Helper()
	wait.NoError(s.t, func() error {
		st = &NodeStatus{}
		err := call(s.t.Context(), s.path(node+"/admin.sock"), ample, "GET", lowlevel.PathStatus, nil, st)
		if err == nil && !holds(st) {
			err = fmt.Errorf("%s waits for %s: %s %v", node, what, st.Health, st.Problems)
		}
		return err
	})
	return st
}

func TestUnprivilegedNodesWithoutASAN(t *testing.T) {
	const volumes = 260
	s := newUserSite(t)
	names := []string{"n1", "n2", "n3"}
	var listeners []string
	setUp := "init --san none --shelf 1"
	for _, name := range names {
		cluster, listener := need.Port(t, "127.0.0.1"), need.Port(t, "127.0.0.1")
		printed := s.run(fmt.Sprintf("%s --nvme %s --advertise %s --dir %[4]s --node %[4]s --machine %[4]s "+
			"--admin-page none --disk %[4]s.img --disk-size 1GiB", setUp, listener, cluster, name))
		s.relaxTiming(name)
		s.start(name)
		listeners = append(listeners, listener)
		if token := invited.FindSubmatch(printed); token != nil {
			setUp = "join " + string(token[1])
		}
	}
	s.await("n1", "all disks", func(st *NodeStatus) bool {
		return st.Health == "healthy" && len(st.Disks) == len(names) && allVote(st)
	})
	s.run("shelf auto on --dir n1")
	admin, err := client.New(client.Config{Addresses: []string{"unix:" + s.path("n1/admin.sock")}})
	must(t, err)
	var creators sync.WaitGroup
	for first := range 10 {
		creators.Go(func() {
			for i := first; i < volumes && !t.Failed(); i += 10 {
				spec := api.VolumeSpec{Name: fmt.Sprint("v", i), SizeBytes: 2 * mib, Layout: "2+1"}
				if _, err := admin.CreateVolume(t.Context(), spec); err != nil {
					t.Error(err)
				}
			}
		})
	}
	creators.Wait()
	healthy := func(st *NodeStatus) bool { return st.Health == "healthy" && len(st.Volumes) == volumes && allVote(st) }
	last := s.await("n1", "health", healthy).Volumes[volumes-1] // on the second shelf

	const nqn = hostNQNPrefix + "web1"
	must(t, os.WriteFile(s.path("key"), s.run("host add web1 --dir n1 --nqn "+nqn), 0o644))
	login := " --nvme " + strings.Join(listeners, ",") + " --nqn " + nqn + " --key-file key "
	s.run("volume attach " + last.Address + " web1 --nvme --dir n1")
	data := make([]byte, 2*mib)
	verifyAndOverwrite := func() {
		t.Helper()
		if !bytes.Equal(s.run("initiator read"+login+last.Name), data) {
			t.Fatal("the volume does not hold what was written")
		}
		rand.Read(data)
		must(t, os.WriteFile(s.path("data"), data, 0o644))
		s.run("initiator copy --verify data" + login + last.Name)
	}
	verifyAndOverwrite()

	victim := s.await("n1", "health", healthy).Volumes[volumes-1].OwnerName
	survivor := names[(slices.Index(names, victim)+1)%len(names)]
	servedWithout := func(node string) func(*NodeStatus) bool {
		return func(st *NodeStatus) bool {
			return !slices.ContainsFunc(st.Volumes, func(v report.VolumeStatus) bool {
				return !v.Active || v.OwnerName == node
			})
		}
	}
	s.kill(victim)
	verifyAndOverwrite()
	s.await(survivor, "the failover", servedWithout(victim))
	s.start(victim)
	drained := s.await(survivor, "health", healthy).Volumes[volumes-1].OwnerName
	s.run("drain --dir n1 " + drained)
	s.await("n1", "the drain", servedWithout(drained))
	verifyAndOverwrite()

	var result struct{ Reads, Writes int }
	const mixed = "bench --json --op mixed --fill --destroy --depth 64 --seconds 1 --warm-up 0"
	must(t, json.Unmarshal(s.run(mixed+login+last.Name), &result))
	if result.Reads+result.Writes == 0 {
		t.Error("clade bench has measured nothing")
	}
	must(t, os.WriteFile(s.path("wrong"), []byte(nvme.NewKey([32]byte{}).Reveal()), 0o644))
	s.says("initiator read"+login+last.Address+" --key-file wrong", 4, "--key-file")
	s.says("initiator read"+login+"e1.1", 4, "--attach e1.1")
	s.says("initiator copy"+login+last.Name+" "+last.Name, 2, "./NAME")
	s.says("init --dir n4 --advertise 127.0.0.1 --san none,lo", 2, "either")
	var invitation struct{ Token string }
	must(t, json.Unmarshal(s.run("node invite --json --dir n1"), &invitation))
	s.says("join "+invitation.Token+" --dir n4 --node n4 --nvme none --advertise "+need.Port(t, "127.0.0.1"), 0,
		"other nodes serve NVMe/TCP")
}
