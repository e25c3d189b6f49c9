//go:build linux

package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cluster/host/nvmehost"
	"clade/cmd/clade/internal/ctl"
	"clade/cmd/clade/internal/node"
	"clade/integration/inprocess"
)

const (
	webNQN = "nqn.2026-01.com.example:web"
	addWeb = "host add web --nqn " + webNQN
)

// nvmeClusters starts a cluster of one node for each name. They have no SAN.
func nvmeClusters(t *testing.T, names ...string) sites {
	s := sites{newScript(t)}
	s.joins = true
	s.cluster.Ports = nil
	for i, name := range names {
		s.expect(name, fmt.Sprintf("init --cluster %[1]s --shelf %[2]d --node n1 --advertise $HOST:77%[2]d0 "+
			"--san none --nvme $HOST:%[3]d --disk $WORK/%[1]s.img --disk-size 512MiB", name, 7+i, 4420+i))
		s.start(name)
		s.wait(name, "HEALTHY")
		s.await(name, "node list", "NVME/TCP")
	}
	return s
}

func oneNVMeNode(t *testing.T) sites { return nvmeClusters(t, "n1") }

// connectWeb attaches db to web, and logs in with what the API reports.
func (s sites) connectWeb(keyFile []byte) (*nvmehost.Host, error) {
	key, err := nvme.ParseKey(string(keyFile))
	s.check(err)
	c, err := ctl.Connect(s.work+"/n1", nil, "")
	s.check(err)
	a, err := c.Attach(s.t.Context(), "db", "web", api.AttachOptions{NVMe: true})
	s.check(err)
	if a.Transport != api.TransportNVMe || len(a.NGUID) != 32 || len(a.Addresses) != 1 {
		s.t.Fatalf("the attachment is %+v", a)
	}
	addresses := []netip.AddrPort{netip.MustParseAddrPort(a.Addresses[0])}
	return nvmehost.Connect(s.t.Context(), nvmehost.Options{NQN: webNQN, Key: key}, a.NQN, addresses)
}

func TestNVMeHostsAreRegistered(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	key := n.ok(nil, addWeb)
	n.ok(nil, "host add web --mac 02:00:00:00:00:01 --replace")
	if _, err := nvme.ParseKey(string(key)); err != nil || !bytes.Equal(n.ok(nil, addWeb), key) {
		t.Errorf("the output is not the same key each time: %v", err)
	}
	rotated := n.ok(nil, addWeb+" --replace")
	if bytes.Equal(rotated, key) || !bytes.Equal(n.ok(nil, addWeb), rotated) {
		t.Error("the key was not replaced")
	}
	n.fails(key, addWeb+" --key-file -", 5, "--replace")
	if out := n.ok(key, addWeb+" --key-file - --replace"); len(out) > 0 || !bytes.Equal(n.ok(nil, addWeb), key) {
		t.Errorf("the supplied key was not taken silently: %q", out)
	}
	n.ok(nil, "host add old --nqn nqn.old --no-auth --from 10.0.2.13")
	n.prints("host list", "old - no key, from 10.0.2.13/32", "web 02:00:00:00:00:01 key")
	for flags, why := range map[string]string{
		"":                                   "--mac for AoE, --nqn",
		"--nqn=":                             "/etc/nvme/hostnqn",
		"--nqn nqn.x --no-auth":              "--from",
		"--nqn nqn.x --from web":             "IP address",
		"--nqn nqn.x --from 10.0.2.13/24":    "ambiguous",
		"--nqn nqn.x --key-file /dev/zero":   "DHHC-1",
		"--nqn nqn.x --key-file - --no-auth": "either",
		"--mac 02:00:00:00:00:02 --from ::1": "require --nqn",
	} {
		n.fails(nil, "host add x "+flags, 2, why)
	}
	n.ok(nil, "host add old --nqn nqn.old --replace")
	n.prints("host show old", "(key, from 10.0.2.13/32)")
	n.ok(nil, "host add old --nqn nqn.old --replace --from any")
	n.prints("host show old", "(key)")
	n.ok(nil, "volume create db --size 1MiB")
	for _, line := range []string{"attach db web --nvme", "attach db old", "create x --size 1MiB --attach old"} {
		n.fails(nil, "volume "+line+" --dry-run", 4, "no node listens")
		n.fails(nil, "volume "+line, 4, "no node listens")
	}
}

func TestNVMeWithoutASAN(t *testing.T) {
	t.Parallel()
	s := oneNVMeNode(t)
	n := &oneNode{script: s.script}
	s.expect("n1", "volume create db --size 4MiB --thin", "clade host connect db --transport nvme")
	s.expect("n1", "volume list", "(none)")
	key := n.ok(nil, addWeb+" --mac 02:00:00:00:00:01")
	s.both("n1", "volume attach db web", "--nvme", "[exit 4]")
	s.expect("n1", "volume attach db web --nvme", "clade host connect db --transport nvme --nvme $HOST:4420")
	host, err := s.connectWeb(key)
	s.check(err)
	defer host.Close()
	s.check(host.Write(t.Context(), 0, bytes.Repeat([]byte{1}, 4096)))
	s.await("n1", "volume clients db", "connected to n1")
	n.prints("volume clients db --json", `"host": "web"`, `"open": true`)
	for _, line := range []string{"status", "volume show db", "node show n1", "host show web"} {
		if out := s.expect("n1", line, "/TCP"); strings.Contains(out, "SAN") {
			t.Errorf("clade %s mentions a SAN", line)
		}
	}
	s.expect("n1", addWeb+" --replace", "clade host check", "existing connections continue")
	s.both("n1", "site off --yes", "web (connected", "[exit")
	s.expect("n1", "volume detach db web --dry-run", "web may have")
	s.expect("n1", "volume grow db --size 8MiB", "NVMe/TCP hosts see")

	// Hosts that are attached from the start do not keep a new volume from being filled.
	running("n1", "snapshot create db a", addNAS, "backup create db", "group create g db", "group snapshot g s")(s)
	s.expect("n1", "snapshot export db@a", "clade volume clone", "[exit 4]")
	stream := n.ok(nil, "snapshot send db@a")
	n.pipe(stream[:len(stream)-1], "snapshot receive resumed --attach web --nvme")
	for name, line := range map[string]string{
		"clone": "volume clone db@a clone", "copy": "volume create copy --from db@a", "h-db": "group clone g@s h",
		"received": "snapshot receive received", "resumed": "snapshot receive resumed",
		"restored": "backup restore db restored",
	} {
		n.ok(stream, line+" --attach web --nvme")
		s.await("n1", "volume show "+name, "healthy") // the status follows with the next heartbeat
		n.prints("volume show "+name, "attached to web (NVMe/TCP)")
	}
	n.ok(nil, "snapshot create db b")
	n.fails(n.ok(nil, "snapshot send db@b --from a"), "snapshot receive received", 8, "detach")
	s.expect("n1", "volume delete copy --yes", "clade volume detach", "[exit")
	running("n1", "volume detach copy web", "volume delete copy --yes")(s)

	reserve, err := json.Marshal(wire.AdminRequest{Kind: "control", Vol: 1,
		Control: &aoe.ControlRequest{Kind: aoe.ControlReserveForce, MACs: []aoe.MAC{{2, 1}}}})
	s.check(err)
	t.Log(s.tryRequest("n1", "POST /v1/request "+string(reserve), false))
	s.await("n1", "status", "web cannot use")
}

func TestNVMeAttachmentsDoNotKeepARejectedCopy(t *testing.T) {
	t.Parallel()
	s := oneNVMeNode(t)
	n := &oneNode{script: s.script}
	n.ok(nil, "volume create db --size 8MiB")
	host, err := s.connectWeb(n.ok(nil, addWeb))
	s.check(err)
	defer host.Close()
	for i := range uint64(8) {
		s.check(host.Write(t.Context(), i<<20, bytes.Repeat([]byte{1}, 1<<20)))
	}
	n.ok(nil, "snapshot create db a")
	n.fillDisk(5)
	n.fails(nil, "volume create copy --from db@a --attach web", 4, "no volume was created")
}

func TestNVMeAttachmentsInASwitchover(t *testing.T) {
	t.Parallel()
	s := nvmeClusters(t, "prod", "dr")
	invitation := s.expect("prod", "peer invite --capacity 256MiB")
	s.expect("dr", regexp.MustCompile(`(?m)^clade (peer add .*)`).FindStringSubmatch(invitation)[1])
	running("prod", addWeb, "volume create db --size 4MiB --thin --attach web", "replication start db --to dr",
		"volume create os --size 4MiB --thin --attach web", "group create vm os",
		"replication start --group vm --to dr")(s)
	s.await("dr", "snapshot list db", "point-")
	s.await("dr", "group snapshots vm", "point-")
	running("dr", addWeb, "volume attach db,os web")(s)
	s.both("prod", "replication demote --peer dr", "NVMe/TCP", "[exit")
	s.both("prod", "replication demote db", "clade volume detach", "[exit 8]")
	s.both("prod", "replication demote --group vm", "clade volume detach", "[exit 8]")
	s.both("prod", "replication demote db --force", "NVMe/TCP")
	s.both("dr", "replication promote db")
	s.both("dr", "replication resync --group vm") // a replica's attachment is no obstacle
	s.expect("dr", "volume detach os web")
	s.expect("dr", "volume attach os --everybody", "no host can use")
	s.expect("dr", "replication promote --group vm --force --dry-run", "No host may use")
}

func TestNVMeKeysStaySecret(t *testing.T) {
	t.Parallel()
	s := oneNVMeNode(t)
	n := &oneNode{script: s.script}
	var seen outputBuffer
	s.stop("n1")
	_, err := s.cluster.Start(s.work+"/n1", func(opt *daemon.Options) {
		opt.Log = slog.New(slog.NewTextHandler(&seen, &slog.HandlerOptions{Level: slog.LevelDebug}))
		inprocess.RelaxTiming(&opt.Config)
		opt.Admin = node.OpenAdmin
	})
	s.check(err)
	s.wait("n1", "HEALTHY")
	n.ok(nil, "volume create db --size 4MiB")
	old := bytes.TrimSpace(n.ok(nil, addWeb))
	key := bytes.TrimSpace(n.ok(nil, addWeb+" --replace"))
	if host, err := s.connectWeb(old); err == nil {
		host.Close()
		t.Error("the replaced key still logs in")
	}
	host, err := s.connectWeb(key)
	s.check(err)
	defer host.Close()

	propose := `POST /v1/request {"kind":"propose","type":"host_add","body":{"name":"web","nvme":%s}}`
	requests := []string{"GET /metrics", "GET /v1/volumes/db/attachments", "GET /debug/pprof/goroutine?debug=2",
		`PUT /v1/hosts/web {"macs":["02:00:00:00:00:01"]}`,
		`POST /v1/hosts {"name":"x","nvme":{"nqn":"nqn.x","key":"KEYdamaged"}}`,
		`POST /v1/hosts {"name":"x","nvme":{"key":"KEY"}}`,
		fmt.Sprintf(propose, `{"nqn":"KEY"}`), fmt.Sprintf(propose, `{"nqn":"nqn.x","key":"KEY"}`),
		fmt.Sprintf(propose, `{"key":"KEY","unknown":1}`)}
	for resource := range strings.FieldsSeq("status health hosts hosts/web volumes nodes events") {
		requests = append(requests, "GET /v1/"+resource)
	}
	for _, request := range requests {
		_, body := s.tryRequest("n1", strings.ReplaceAll(request, "KEY", string(key)), false)
		fmt.Fprintln(&seen, body)
	}
	for _, line := range []string{addWeb + " --key-file -", addWeb + " --key-file " + string(key),
		"status --events", "events", "host list", "host show web", "volume show db", "config show"} {
		for _, format := range []string{"", " --json"} {
			out, said, _ := n.pipe(old, line+format)
			fmt.Fprintln(&seen, string(out), said)
		}
	}
	bundle, err := gzip.NewReader(bytes.NewReader(n.ok(nil, "support --output -")))
	s.check(err)
	_, err = io.Copy(&seen, bundle)
	s.check(err)
	s.cluster.Stop()
	fmt.Fprintln(&seen, s.expect("n1", "state export $WORK/state --disk $WORK/n1.img"),
		s.run([]string{"check", "$WORK/n1.img", "--json"}),
		s.do("new", "recover --disk $WORK/n1.img --san none --nvme $HOST --advertise $HOST:7770 --dry-run --json"))
	if info, err := os.Stat(s.work + "/state"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the metadata backup, which has the keys: %v", err)
	}

	if !strings.Contains(seen.String(), "all NVMe/TCP hosts will stop") {
		t.Error("the recovery plan does not mention the NVMe hosts")
	}
	if !strings.Contains(seen.String(), addWeb+" --replace") {
		t.Error("the audit log was not examined")
	}
	for line := range strings.Lines(seen.String()) {
		for _, secret := range [][]byte{old, key} {
			if strings.Contains(line, string(secret[len("DHHC-1:00:"):][:12])) {
				t.Errorf("a key is shown: %.500s", line)
			}
		}
	}
}
