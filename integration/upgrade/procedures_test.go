package upgrade

import (
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/cluster/poll"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/membership"
)

// procedures run in this order, for the releases that have their feature level.
var procedures = []struct {
	level int
	run   func(*operator)
}{
	{6, setUpCluster},
	{9, restrictHosts},
	{9, useSnapshots},
	{12, backUpAndRestore},
	{12, replaceKey},
}

// A script can break although every name in it still exists. So this takes the commands from each
// release's own manual, and runs them once with that release and once with this tree.
func TestReleasedProceduresKeepTheirEffects(t *testing.T) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			want := effectsOf(t, "released", r, func(t testing.TB) string { return fromHistory(t, r.program) })
			got := effectsOf(t, "today", r, need.Clade)
			for i := range min(len(want), len(got)) { // a run that ends early has failed
				if got[i] != want[i] {
					t.Errorf("with the release, %s\ntoday, %s", want[i], got[i])
				}
			}
		})
	}
}

func effectsOf(t *testing.T, name string, r release, program func(testing.TB) string) []string {
	o := &operator{level: r.level, manual: manualOf(t, r)}
	t.Run(name, func(t *testing.T) {
		o.t, o.work = t, t.TempDir()
		o.program = program(t)
		for _, p := range procedures {
			if r.level >= p.level {
				p.run(o)
			}
		}
		t.Log(strings.Join(o.effects, "\n"))
	})
	return o.effects
}

// setUpNode runs init or join for a new node, and starts that node.
func (o *operator) setUpNode(pattern, exampleAddress, flags string, pairs ...string) {
	o.node = newNode(o.t, "node")
	hardware := "--disk " + o.node.dir + ".img --disk-size 256MiB " + flags
	o.follow(pattern, append(pairs, exampleAddress, o.node.addr, "--san eth1 --disk /dev/sdb", hardware)...)
	o.node.start(o.program)
}

func (o *operator) createCluster(flags string) {
	o.setUpNode("init --cluster prod --shelf 7 --node n1", "10.0.0.1:7770", flags)
	o.node.await(o.program, "up", allUp(1))
}

func setUpCluster(o *operator) {
	var san [2]string
	if !membership.CapNVMe.At(o.level) { // these releases serve no volume without a SAN
		o.isolateWithSAN()
		san = [2]string{"--san eth1", "--san eth2"}
	}
	o.createCluster(san[0])
	first := o.node
	o.setUpNode("join 10.0.0.1:7770 --node n2", "10.0.0.2:7770", san[1], "10.0.0.1:7770", first.addr)
	o.node = first
	o.node.await(o.program, "joined", func(s *status) bool {
		// Release e6853411 reports that these two nodes do not hear each other on the SAN.
		matters := func(p advice) bool { return p.Key != "san-apart-0" }
		return s.up() == 2 && !slices.ContainsFunc(s.Problems, matters)
	})
	o.sh("clade volume create --name db --slot 1 --size 4MiB --layout 1+1")
	o.observe("node list", "name")
	o.observe("disk list", "disks.id", "disks.node")
	o.observeVolumes()
}

func (o *operator) observeVolumes() {
	o.observe("volume list", "name", "address", "size_bytes", "layout")
}

func restrictHosts(o *operator) {
	o.follow("host add web1 --mac 52")
	o.observe("host list", "name", "macs")
	for _, step := range []string{"attach", "detach"} {
		o.follow("volume " + step + " (db|e7.1) web1")
		o.observe("volume list", "access", "attached")
	}
	o.sh("clade host remove web1")
}

func useSnapshots(o *operator) {
	o.write("db", "monday")
	o.sh("clade snapshot create db monday && clade snapshot create db before-upgrade")
	o.write("db", "tuesday")
	o.sh("clade snapshot create db tuesday")
	o.follow(`snapshot send \S+@monday \| ssh`, "ssh far ", "", "e9.2", "e7.2")
	o.follow(`snapshot send \S+@tuesday --from monday \| ssh`, "ssh far ", "", "e9.2", "e7.2")
	o.observe("snapshot list e7.2", "name")
	o.expectData("e7.2", "tuesday")

	o.sh("clade snapshot create db backup")
	o.follow(`snapshot (show e7.1@backup|export db@before-upgrade) --slot 8`)
	o.observe("volume show db", "shown.address", "shown.name")
	o.follow(`snapshot (hide|unexport) e7.8`)
	if strings.Contains(string(o.sh("clade volume show db --json")), `"e7.8"`) {
		o.t.Error("the snapshot is still exported")
	}

	o.follow(`snapshot rollback (db|e7.1)@before-upgrade`)
	o.expectData("db", "monday")
	o.follow(`snapshot delete (e7.1@backup|db@before-upgrade)`)
	o.observe("snapshot list db", "name")
	o.observeVolumes()
}

const hostNQN = "nqn.2026-01.com.example:web1"

// replaceKey checks the purpose that all releases share: in the end, only the new key works.
func replaceKey(o *operator) {
	listener, err := lab.FreeAddress()
	o.check(err)
	o.createCluster("--nvme " + listener)
	o.sh("clade volume create db --size 4MiB")
	add := o.documented("host add web1 --nqn " + hostNQN + " > web1.key")
	oldKey := o.sh(add + " && cat web1.key")
	var attached struct{ NVMe []api.NVMeAttachment }
	o.check(json.Unmarshal(o.sh(o.documented("volume attach db web1 --nvme")+" --json"), &attached))
	a := attached.NVMe[0]
	addresses := []netip.AddrPort{netip.MustParseAddrPort(listener)}
	login := func(text []byte) error {
		key, err := nvme.ParseKey(string(text))
		o.check(err)
		host, err := nvmehost.Connect(o.t.Context(), nvmehost.Options{NQN: hostNQN, Key: key}, a.NQN, addresses)
		if err == nil {
			host.Close()
		}
		return err
	}
	o.check(login(oldKey))
	newKey := o.sh(add + " --replace && cat web1.key")
	o.check(login(newKey))
	if membership.CapOldKeys.At(o.level) {
		wait.Until(o.t, "no connection uses the old key", func() bool {
			return !strings.Contains(string(o.sh("clade volume show db --json")), `"old_key"`)
		})
		o.follow("host revoke-key web1")
	}
	// Logins with the old key would keep it in use.
	poll.Until(o.t.Context(), time.Minute, func() bool {
		time.Sleep(time.Second)
		return !strings.Contains(string(o.sh("clade host list --json")), `"old_keys"`)
	})
	if err := login(oldKey); !errors.Is(err, nvme.ErrAuthentication) {
		o.t.Errorf("a login with the old key: %v", err)
	}
	o.check(login(newKey))
	o.observe("host list", "name", "nqn", "auth", "volumes")
}

func backUpAndRestore(o *operator) {
	const addNAS, mount = "backup repository add nas /mnt", "/mnt/nas/clade"
	nas := o.work + "/nas"
	o.follow(addNAS, mount, nas)
	o.follow("backup create db --to offsite", "offsite", "nas")
	o.write("db", "after the backup")
	o.follow("backup restore db db2 --from", "offsite", "nas")
	o.expectData("db2", "monday")
	o.follow("backup extract db db.img --from /mnt", mount, nas)
	o.expectImage(o.sh("cat db.img"), "monday")
	o.follow("backup schedule --all --to offsite", "offsite", "nas")
	o.observe("backup schedule", "schedules.keep", "schedules.all")
	o.follow("backup prune --from offsite", "offsite", "nas")
	o.observeVolumes()

	savedKey := o.documented(addNAS, "add nas", "add second", mount, o.work+"/second")
	if strings.Contains(o.manual, "add `--create`") {
		savedKey += " --create"
	}
	o.sh(savedKey + " < /dev/null")
	o.observe("backup repository list", "name")

	o.createCluster("")
	o.follow(addNAS, mount, nas)
	restoreSite := o.documented("backup restore --all (--from nas|--hosts --from offsite --yes)")
	o.sh(strings.Replace(restoreSite, "offsite", "nas", 1))
	o.expectData("db", "monday")
	o.observeVolumes()
}
