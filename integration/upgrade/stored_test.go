package upgrade

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"clade/integration/need"
	"clade/integration/wait"
	"clade/membership"
)

var recordStored = flag.Bool("upgrade.record", false, "write the missing archives of testdata/stored")

// A storedCluster is an archive with the data directories, disks and metadata export of three
// stopped nodes.
type storedCluster struct {
	name     string
	creator  release
	upgrader *release // if set, this release has raised the feature level since
}

func (c storedCluster) archive() string { return "testdata/stored/" + c.name + ".tar.zst" }

// storedClusters lists one cluster of each release. The Raft log of the last one begins at level 6,
// and no Raft snapshot follows its upgrade to level 15.
func storedClusters() (all []storedCluster) {
	for _, r := range releases {
		all = append(all, storedCluster{name: r.name, creator: r})
	}
	return append(all, storedCluster{"093e526-ae4be64f", releases[0], &releases[8]})
}

// storedVolumes lists what the archives hold, from a feature level on. A later part of a volume
// overwrites the start of an earlier one.
var storedVolumes = []struct {
	level   int
	address string
	parts   []string
}{
	{6, "e1.1", []string{"thick", "thick, overwritten"}},
	{9, "e1.2", []string{"thin", "thin, overwritten"}},
	{9, "e1.3", []string{"thin"}}, // an exported snapshot
	{10, "e1.4", []string{"thin", "clone"}},
}

const storedVolumeBytes = 1 << 20

// storedPart returns data that compresses well, although no two sectors are equal. A part that
// overwrites another one ends within a stripe.
func storedPart(name string, overwrites bool) (data []byte) {
	size := storedVolumeBytes
	if overwrites {
		size = 300 << 10
	}
	for len(data) < size {
		data = fmt.Appendf(data, "%-511s\n", fmt.Sprint(name, " at ", len(data)))
	}
	return data
}

// TestStoredClustersOpen stops, installs and starts: no command is needed before hosts can read.
func TestStoredClustersOpen(t *testing.T) {
	t.Parallel()
	for _, c := range storedClusters() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, now := unpack(t, c), need.Clade(t)
			s.start(now)
			s.expectVolumes(now, c)
			s.stop()
			s.start(now)
			s.nodes[0].must(now, "upgrade", "finish", "--yes")
			s.nodes[1].await(now, "at the newest level", func(s *status) bool {
				return s.Level == membership.MaxFeatureLevel
			})
			s.expectVolumes(now, c)
		})
	}
}

// TestStoredClustersCanBeRecovered recovers each cluster on one machine, from its disks.
func TestStoredClustersCanBeRecovered(t *testing.T) {
	t.Parallel()
	for _, c := range storedClusters() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, now := unpack(t, c), need.Clade(t)
			n := s.nodes[0]
			args := strings.Fields("recover --confirm clade --node n1 --san san1 --timeout 1s --advertise " + n.addr +
				" --disk /srv/n1.disk --disk /srv/n2.disk --disk /srv/n3.disk")
			if _, err := os.Stat(filepath.Join(s.dir, "export")); err == nil { // the first release has no export
				n.dir += "-new"
				args = append(args, "--state", "/srv/export")
			}
			n.must(now, args...)
			n.start(now)
			s.expectVolumes(now, c)
		})
	}
}

// site is three nodes and a SAN in namespaces of their own. So their addresses, their interfaces
// and the paths of their disks are the same in every run.
type site struct {
	t     *testing.T
	dir   string // /srv for the nodes
	nodes []*node
}

const siteSetup = `mount --bind "$0" /srv; hostname stored; ip link set lo up; ip link add switch up type bridge
for i in 0 1 2 3; do
	ip link add san$i address 02:00:00:00:00:1$i type veth peer name port$i
	ip link set port$i up master switch; ip link set san$i up
done
echo; read -r end`

func newSite(t *testing.T) *site {
	skipIfShort(t)
	need.Root(t, "for network namespaces")
	need.Program(t, "ip", "iproute2")
	s := &site{t: t, dir: need.ShortDir(t, "stored-")}
	holder := exec.Command("unshare", "--net", "--mount", "--uts", "sh", "-ec", siteSetup, s.dir)
	holder.Stderr = os.Stderr
	in, err := holder.StdinPipe()
	s.must(err)
	ready, err := holder.StdoutPipe()
	s.must(err)
	s.must(holder.Start())
	t.Cleanup(func() { _, _ = in.Close(), holder.Wait() }) // it fails at the end of its input
	_, err = ready.Read(make([]byte, 1))
	s.must(err)
	for i := 1; i <= 3; i++ {
		n := newNode(t, fmt.Sprint("n", i))
		n.addr, n.dir = fmt.Sprintf("127.0.0.%d:7770", i), filepath.Join(s.dir, n.name)
		n.enter = []string{"nsenter", "--net", "--mount", "--uts", "--target", fmt.Sprint(holder.Process.Pid)}
		s.nodes = append(s.nodes, n)
	}
	return s
}

func unpack(t *testing.T, c storedCluster) *site {
	s := newSite(t)
	packed, err := os.ReadFile(c.archive())
	s.must(err)
	archive, err := zstd.NewReader(bytes.NewReader(packed))
	s.must(err)
	defer archive.Close()
	tar := exec.Command("tar", "-xC", s.dir)
	tar.Stdin, tar.Stderr = archive, os.Stderr
	s.must(tar.Run())
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) start(program string) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.start(program)
	}
	s.awaitAll(program)
}

func (s *site) awaitAll(program string) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.await(program, "up with healthy volumes", func(s *status) bool {
			return s.up() == 3 && !slices.ContainsFunc(s.Volumes, func(v volume) bool { return v.Health != "healthy" })
		})
	}
}

func (s *site) stop() {
	for _, n := range s.nodes {
		n.stop()
	}
}

// initiator runs a command of a host on the SAN, and returns its output.
func (s *site) initiator(program string, input []byte, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := s.nodes[0].exec(program, append([]string{"initiator", "-i", "san0"}, args...)...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("initiator %v: %w: %s", args, err, &stderr)
	}
	return out, nil
}

func (s *site) expectVolumes(program string, c storedCluster) {
	s.t.Helper()
	for _, v := range storedVolumes {
		if v.level > c.creator.level {
			continue
		}
		want := make([]byte, storedVolumeBytes)
		for i, part := range v.parts {
			copy(want, storedPart(part, i > 0))
		}
		wait.NoError(s.t, func() error {
			got, err := s.initiator(program, nil, "read", v.address)
			if err == nil && !bytes.Equal(got, want) {
				s.t.Errorf("%s does not hold what was written", v.address)
			}
			return err
		})
	}
}

// TestRecordStoredClusters builds the releases whose archives are missing, and writes those.
func TestRecordStoredClusters(t *testing.T) {
	if !*recordStored {
		t.Skip("no -upgrade.record given")
	}
	for _, c := range storedClusters() {
		if _, err := os.Stat(c.archive()); err == nil {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s, program := newSite(t), fromHistory(t, c.creator.program)
			s.createCluster(program, c.creator.level)
			s.createVolumes(program, c.creator.level)
			if c.upgrader != nil {
				s.stop()
				program = fromHistory(t, c.upgrader.program)
				s.start(program)
				s.nodes[0].must(program, "upgrade", "finish", "--yes")
			}
			s.expectVolumes(program, c)
			s.awaitAll(program)
			s.stop()
			if c.creator.level > 6 || c.upgrader != nil {
				s.nodes[0].must(program, "state", "export", "/srv/export")
			}
			if !t.Failed() {
				s.must(run("", "sh", "-ec", `for d in "$0"/*.disk; do fallocate --dig-holes "$d"; done
					tar -cS -C "$0" --exclude '*.log' --exclude '*.sock' --numeric-owner . | zstd -12 --long=26 >"$1"`,
					s.dir, c.archive()))
			}
		})
	}
}

func (s *site) createCluster(program string, level int) {
	for i, n := range s.nodes {
		args := []string{"join", s.nodes[0].addr}
		if i == 0 {
			args = []string{"init", "--shelf", "1"}
		}
		args = append(args, "--node", n.name, "--advertise", n.addr, "--san", fmt.Sprint("san", i+1),
			"--disk", "/srv/"+n.name+".disk", "--disk-size", "128MiB")
		if level >= 9 {
			args = append(args, "--machine", n.name)
		}
		n.must(program, args...)
		n.start(program)
		n.await(program, "up", func(s *status) bool { return s.up() == i+1 })
	}
	s.awaitAll(program)
}

func (s *site) createVolumes(program string, level int) {
	clade := func(line string) { s.nodes[0].must(program, strings.Fields(line)...) }
	write := func(address, part string, overwrites bool) {
		_, err := s.initiator(program, storedPart(part, overwrites), "write", address)
		s.must(err)
	}
	clade("volume create --name thick --slot 1 --size 1MiB --layout 2+1")
	write("e1.1", "thick", false)
	write("e1.1", "thick, overwritten", true)
	if level >= 9 {
		clade("volume create --name thin --slot 2 --size 1MiB --layout 2+1 --thin")
		write("e1.2", "thin", false)
		clade("snapshot create thin first")
		write("e1.2", "thin, overwritten", true)
		clade("snapshot show thin@first --slot 3")
	}
	if level >= 10 {
		clade("volume clone thin@first clone --slot 4")
		write("e1.4", "clone", true)
	}
}
