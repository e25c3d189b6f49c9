package lab

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/wait"
)

// destroyHeads erases the heads of all block maps on a site with a single disk.
func (s *site) destroyHeads() {
	s.t.Helper()
	for range 2 { // a new epoch commits the journal's records, and the next start writes them in place
		must(s.t, s.l.Do(FaultKill, "n1"))
		must(s.t, s.l.Do(FaultRestart, "n1"))
		wait.NoError(s.t, func() error { return s.command("snapshot list %d", s.slot).Run() })
	}
	must(s.t, s.l.Do(FaultKill, "n1"))
	path := s.l.diskFiles(0)[0]
	disk, err := os.ReadFile(path)
	must(s.t, err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(s.t, err)
	for at := 0; at < len(disk); at += 512 {
		if bytes.HasPrefix(disk[at:], []byte("CLADEMAP")) {
			_, err := file.WriteAt(make([]byte, 8), int64(at))
			must(s.t, err)
		}
	}
	must(s.t, file.Close())
	must(s.t, s.l.Do(FaultRestart, "n1"))
}

var advisedCommand = regexp.MustCompile(`clade ([^,]+)`)

// follow runs the commands of the first remedy that status gives for a problem, and returns what
// the last one has printed.
func (s *site) follow(problem string) (said string) {
	s.t.Helper()
	matches := func(p report.Problem) bool { return strings.Contains(p.What, problem) }
	problems := s.await("the problem "+problem, func(st *NodeStatus) bool {
		return slices.ContainsFunc(st.Problems, matches)
	}).Problems
	remedy, _, _ := strings.Cut(problems[slices.IndexFunc(problems, matches)].Do, "; otherwise")
	for _, command := range advisedCommand.FindAllStringSubmatch(remedy, -1) {
		if strings.HasPrefix(command[1], "volume delete") {
			command[1] += " --yes"
		}
		said = s.run("%s", command[1])
	}
	return said
}

// A power cut during a transfer can tear both heads, if drives ignore flushes.
func TestDrillOfAReplicaThatHasLostItsBlockMap(t *testing.T) {
	slowRestoreTest(t)
	for _, source := range []string{"vol1", "--group vm"} {
		const size = 8 << 20
		t.Run(source, func(t *testing.T) {
			prod, dr := pairedSites(t, Spec{Nodes: 1, Layout: "1+0", SizeBytes: size}.WithSmallDisks())
			newImage(size).change(prod, 0, size)
			if source != "vol1" {
				prod.run("volume create log --size 8MiB")
				prod.run("group create vm vol1 log")
			}
			prod.run("replication start %s --to dr --every 1h", source)
			prod.run("replication sync %s", source)

			dr.destroyHeads()
			prod.awaitProblem("has lost all its data")
			for _, v := range dr.await("the status", func(*NodeStatus) bool { return true }).Volumes {
				dr.follow(v.Title() + " cannot continue")
			}
			if said := prod.follow("no longer replicated"); !strings.Contains(said, "first transfer has started") {
				t.Errorf("the start of a new replica says: %s", said)
			}
			prod.run("replication sync %s", source)
			prod.run("replication verify --peer dr")
			prod.awaitHealthy()
			dr.awaitHealthy()
		})
	}
}
