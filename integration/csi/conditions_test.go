package csi

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"clade/integration/wait"
)

// abnormal returns the message of an abnormal volume condition, decoded as the kubelet does, or "".
func (v *volume) abnormal(h *host) string {
	v.t.Helper()
	stats, err := h.api().NodeGetVolumeStats(within(v.t),
		&spec.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: v.target(h)})
	must(v.t, err)
	field := stats.ProtoReflect().GetUnknown()
	if len(field) == 0 || field[0] != 2<<3|byte(protowire.BytesType) || len(stats.GetUsage()) == 0 {
		v.t.Fatalf("no usage or no volume condition: %v", stats)
	}
	condition, _ := protowire.ConsumeBytes(field[1:])
	if condition[1] == 0 {
		return ""
	}
	message, _ := protowire.ConsumeString(condition[3:])
	return message
}

func (p *plugin) hasLogged(text string) bool {
	log, _ := os.ReadFile(p.socket + ".log")
	return strings.Contains(string(log), text)
}

func aLostSANIsReported(s *site, one, _ *host) {
	v := s.volume("san", "ext4", oneNode)
	s.patiently(v.create)
	v.bring(one)
	if message := v.abnormal(one); message != "" {
		s.t.Fatal(message)
	}
	link := "ip -n " + s.lab.SANNamespace() + " link set to-h1 "
	v.cache(one, 1, "cached")
	one.sh(link + "down")
	if message := v.abnormal(one); !strings.Contains(message, "over the SAN") {
		s.t.Fatalf("without a link: %q", message)
	}
	health, err := one.api().NodeGetVolumeHealth(within(s.t), &spec.NodeGetVolumeHealthRequest{VolumeId: v.id})
	if entries := health.GetVolumeHealth().GetHealthStatuses(); err != nil || len(entries) != 1 {
		s.t.Fatalf("health without a link: %v, %v", health, err)
	}
	must(s.t, v.unpublish(one))
	wait.Until(s.t, "the log reports it", func() bool { return one.plugin.hasLogged("a volume is unreachable") })
	one.sh(link + "up")
	v.on(one, v.publish)
	v.holds(one, 1, "cached")
	wait.Until(s.t, "the condition is normal", func() bool { return v.abnormal(one) == "" })
	v.write(one, 0, "after")
	v.take(one)
	s.patiently(v.remove)
}

// The attacher unpublishes with a node's current id.
func aNodeChangesItsMAC(s *site, one, two *host) {
	before, after := &host{id: "worker@02:00:00:00:01:01"}, &host{id: "worker@02:00:00:00:01:02"}
	first, second := s.volume("mac-1", "block", oneNode), s.volume("mac-2", "block", oneNode)
	for _, v := range []*volume{first, second} {
		s.patiently(v.create)
		v.on(before, v.attach)
	}
	first.on(after, first.detach, first.attach) // from now on the cluster knows the new MAC
	second.on(after, second.detach)
	s.patiently(second.remove)
	first.on(after, first.detach)

	first.on(two, first.attach, first.detach) // another machine with the same name
	first.bring(one)
	first.on(two, first.detach)
	first.write(one, 0, "not fenced")
	first.take(one)
	s.patiently(first.remove)
}

// The kubelet asks about a block volume at a bind mount of its own.
func blockVolumesHaveStats(s *site, one, _ *host) {
	v := s.volume("stats", "block", oneNode)
	s.patiently(v.create)
	v.bring(one)
	kubelet := *v
	kubelet.pod = "kubelet"
	one.sh(fmt.Sprintf("mkdir -p $(dirname %[1]s); touch %[1]s", kubelet.target(one)))
	_, err := kubelet.usage(one)
	refused(s.t, err, codes.NotFound, "is not at")
	one.sh("mount --bind " + v.target(one) + " " + kubelet.target(one))
	kubelet.fills(one)
	one.sh("umount " + kubelet.target(one))
	v.take(one)
	s.patiently(v.remove)
}

// reads counts the read requests that a volume has received from all hosts.
func (v *volume) reads() (n uint64) {
	for _, c := range v.status(v.id).Clients {
		n += c.Reads
	}
	return n
}

func aBlankVolumeIsNotRead(s *site, one, _ *host) {
	checkBlank(s, one, "true")
	checkBlank(s, one, "false")
}

func checkBlank(s *site, one *host, thin string) {
	v := s.volume("blank", "ext4", oneNode)
	v.size, v.parameters = 256*mib, map[string]string{"thin": thin}
	s.patiently(v.create)
	reported := func() uint64 { // the counters lag, and include the slot's previous volumes
		first := v.reads()
		wait.Until(s.t, "the server's own reads are reported", func() bool { return v.reads() > first })
		return v.reads()
	}
	v.as("block").bring(one)
	before := reported()
	v.take(one)
	v.bring(one)
	if n := reported() - before; n > uint64(v.size/8192/10) {
		s.t.Errorf("staging took %d reads", n)
	}
	v.take(one)
	s.patiently(v.remove)

	v = s.volume("not-blank", "block", oneNode)
	v.parameters = map[string]string{"thin": thin}
	s.patiently(v.create)
	v.bring(one)
	v.write(one, 9, "data")
	v.on(one, v.unpublish, v.unstage)
	refused(s.t, v.as("ext4").stage(one), codes.FailedPrecondition, "holds data near byte 9437184")
	v.on(one, v.detach)
	s.patiently(v.remove)
}

func (v *volume) asSource() *spec.VolumeContentSource {
	return &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{
		Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: v.id}}}
}

// Nomad gives CreateVolume two minutes, and does not repeat it.
func aCloneOutlivesItsCaller(s *site, one, _ *host) {
	v := s.volume("original", "block", oneNode)
	s.patiently(v.create)
	v.bring(one)
	v.write(one, 15, "last")
	v.take(one)
	ctx, cancel := context.WithCancel(within(s.t))
	defer cancel()
	go func() {
		for ctx.Err() == nil && !strings.Contains(s.clade("volume", "list", "--json"), "csi-abandoned") {
			time.Sleep(5 * time.Millisecond)
		}
		cancel()
	}()
	_, err := s.api().CreateVolume(ctx, &spec.CreateVolumeRequest{Name: "abandoned",
		VolumeCapabilities: []*spec.VolumeCapability{v.capability}, VolumeContentSource: v.asSource()})
	if err != nil && status.Code(err) != codes.Canceled {
		s.t.Fatal(err)
	}
	<-ctx.Done()
	wait.Until(s.t, "the copy has finished", func() bool {
		return s.controller.hasLogged(`msg="a copy has finished" name=abandoned`)
	})
	s.patiently(v.remove) // so the repeated call cannot copy anything
	clone := s.volume("abandoned", "block", oneNode)
	clone.source = v.asSource()
	s.patiently(clone.create)
	clone.bring(one)
	clone.holds(one, 15, "last")
	clone.take(one)
	s.patiently(clone.remove)
}

func requestsMustMatchTheVolume(s *site, one, _ *host) {
	v := s.volume("match", "block", oneNode)
	v.parameters = map[string]string{"domain": "node"}
	s.patiently(v.create)
	other := s.volume("match", "block", oneNode)
	other.parameters = map[string]string{"domain": "disk"}
	refused(s.t, other.create(), codes.AlreadyExists, "failure domain")
	const added = "storage.kubernetes.io/csiProvisionerIdentity"
	for _, c := range []struct {
		context   map[string]string
		confirmed bool
	}{
		{map[string]string{"address": s.status(v.id).Address, added: "1"}, true},
		{map[string]string{"address": "e9.9"}, false},
		{map[string]string{"colour": "red"}, false},
	} {
		out, err := s.api().ValidateVolumeCapabilities(within(s.t), &spec.ValidateVolumeCapabilitiesRequest{
			VolumeId: v.id, VolumeContext: c.context, VolumeCapabilities: []*spec.VolumeCapability{v.capability}})
		if err != nil || (out.GetConfirmed() != nil) != c.confirmed {
			s.t.Errorf("context %v: %v, %v", c.context, out, err)
		}
	}
	s.patiently(v.remove)

	one.sh(s.binary + " csi ping unix://" + one.plugin.socket)
	if _, err := one.try(s.binary + " csi ping unix://" + one.dir + "/none"); err == nil {
		s.t.Error("the liveness probe succeeds without a plugin")
	}
}

func volumesRememberTheirOrigin(s *site, one, two *host) {
	first, second := s.volume("first", "block", oneNode), s.volume("second", "block", oneNode)
	first.parameters = map[string]string{"thin": "true",
		"csi.storage.k8s.io/pvc/name": "orders-db", "csi.storage.k8s.io/pvc/namespace": "shop"}
	clone := s.volume("copy", "block", oneNode)
	s.patiently(first.create)
	s.patiently(second.create)
	shown := s.clade("volume", "show", s.status(first.id).Address)
	if !strings.Contains(shown, `"orders-db"`) || !strings.Contains(shown, `"shop"`) {
		s.t.Errorf("the claim is not shown:\n%s", shown)
	}
	clone.source = first.asSource()
	s.patiently(clone.create)
	for _, v := range []volume{*clone, *first} {
		v.source = second.asSource()
		refused(s.t, v.create(), codes.AlreadyExists, "another source")
	}

	shared := *second
	shared.capability = capability("block", manyNodes)
	second.on(one, second.attach)
	refused(s.t, shared.attach(two), codes.FailedPrecondition, "for one node")
	second.on(one, second.detach)
	shared.on(two, shared.attach)
	shared.on(one, shared.attach, shared.detach)
	shared.on(two, shared.detach)

	for _, v := range []*volume{clone, first, second} {
		s.patiently(v.remove)
		s.patiently(v.remove) // needs a read barrier
	}
	for _, n := range s.lab.Nodes {
		log, err := os.ReadFile(s.lab.LogPath(n.Name))
		if must(s.t, err); strings.Contains(string(log), "widen") || strings.Contains(string(log), "barrier") {
			s.t.Errorf("the log of %s shows the read barrier", n.Name)
		}
	}
}
