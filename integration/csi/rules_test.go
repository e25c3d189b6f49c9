package csi

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/wait"
)

// The cases share one lab, because creating it takes longer than most of them.
func TestRules(t *testing.T) {
	t.Parallel()
	s := newSiteWith(t, lab.Spec{DiskBytes: lab.SmallDiskBytes})
	one, two := s.host("h1"), s.host("h2")
	for _, c := range []struct {
		name string
		run  func(s *site, one, two *host)
	}{
		{"fence", aHungHostIsFenced}, {"lost", aLostHostReturns}, {"shared", twoHostsShareABlockVolume},
		{"data", existingDataIsNotFormatted},
		{"mkfs", anInterruptedMkfsIsRepeated}, {"serial", theSerialIsCompared}, {"mounts", existingMountsAreVerified},
		{"readonly", readOnlyTargets}, {"together", concurrentCalls}, {"snapshots", snapshotsAndClones},
		{"san", aLostSANIsReported}, {"mac", aNodeChangesItsMAC}, {"stats", blockVolumesHaveStats},
		{"blank", aBlankVolumeIsNotRead}, {"deadline", aCloneOutlivesItsCaller},
		{"match", requestsMustMatchTheVolume}, {"origin", volumesRememberTheirOrigin}, {"clones", linkedClones},
		{"encrypted", encryptedVolumes}, {"header", aLUKSHeaderOverwritesNothing},
		{"flush", unpublishingFlushes}, {"shutdown", aShutdownFlushesAndDisconnects},
	} {
		if !t.Run(c.name, func(sub *testing.T) {
			use := func(t testing.TB) { s.t, one.t, two.t, s.controller.t, one.plugin.t, two.plugin.t = t, t, t, t, t, t }
			use(sub)
			defer use(t)
			one.try = func(script string) (string, error) { return shell(t, script) }
			two.try = one.try
			c.run(s, one, two)
			one.isClean()
			two.isClean()
		}) {
			return
		}
	}
}

// A host hangs with a write in flight, is detached while mounted, and resumes after another host
// has written. Its write must not take effect, either then or when the host is attached again.
func aHungHostIsFenced(s *site, one, two *host) {
	for _, fs := range []string{"block", "ext4"} {
		v := s.volume("fence-"+fs, fs, oneNode)
		s.patiently(v.create)
		v.bring(one)
		v.write(one, 0, "first")
		refused(s.t, v.attach(two), codes.FailedPrecondition, "is published to")
		refused(s.t, v.remove(), codes.FailedPrecondition, "in use")
		one.signalServers(syscall.SIGSTOP)
		late := make(chan error, 1)
		go func() { _, err := one.try(v.writing(one, 0, "late")); late <- err }()
		v.on(one, v.detach)
		v.bring(two)
		v.holds(two, 0, "first")
		v.write(two, 0, "second")
		v.take(two)
		if v.block() { // it takes five seconds
			refused(s.t, v.attach(one), codes.FailedPrecondition, "may still hold old writes")
		}
		one.signalServers(syscall.SIGCONT)
		if <-late == nil {
			s.t.Fatal("the write of a detached host has succeeded")
		}
		refused(s.t, v.stage(one), codes.FailedPrecondition, "not published to node")
		v.on(one, v.attach)
		if _, err := one.try(v.writing(one, 0, "later")); err == nil {
			s.t.Fatal("a mount from before the fence works again")
		}
		_, err := v.usage(one)
		refused(s.t, err, codes.FailedPrecondition, "was fenced")
		v.on(one, v.publish)
		v.holds(one, 0, "second")
		v.take(one)
		s.patiently(v.remove)
	}
}

// A host loses power and is detached. The volume can be attached again, although the restarted host
// gets no cleanup call.
func aLostHostReturns(s *site, one, two *host) {
	v := s.volume("lost", "", oneNode)
	s.patiently(v.create)
	v.bring(one)
	v.write(one, 0, "kept")
	one.powerOff()
	v.on(one, v.detach)
	s.patiently(func() error { return v.grow(64 * mib) })
	v.bring(two)
	v.fills(two)
	v.holds(two, 0, "kept")
	v.take(two)
	one.reboot()
	v.bring(one)
	v.holds(one, 0, "kept")
	v.take(one)
	s.patiently(v.remove)
}

func twoHostsShareABlockVolume(s *site, one, two *host) {
	refused(s.t, s.volume("shared", "ext4", manyNodes).create(), codes.InvalidArgument, "two nodes that mount one file system")
	v := s.volume("shared", "block", manyNodes)
	s.patiently(v.create)
	v.bring(one)
	v.bring(two)
	for i := range 4 { // detects any cache below the device
		from, to := []*host{one, two}[i%2], []*host{two, one}[i%2]
		v.write(from, 3, fmt.Sprint("turn", i))
		v.holds(to, 3, fmt.Sprint("turn", i))
		v.holds(from, 3, fmt.Sprint("turn", i))
	}
	s.patiently(func() error { return v.grow(32 * mib) })
	v.on(one, v.follow)
	v.on(two, v.follow)
	v.write(one, 31, "new part")
	v.take(one)
	v.holds(two, 31, "new part")
	v.write(two, 0, "alone")
	v.take(two)
	s.patiently(v.remove)
}

func existingDataIsNotFormatted(s *site, one, _ *host) {
	v := s.volume("data", "block", oneNode)
	s.patiently(v.create)
	for _, c := range []struct{ make, said string }{
		{"printf x | dd of=%s bs=1 seek=9000000 conv=fsync", "holds data near byte 8388608"},
		{"mkswap %s", "holds swap"},
		{"mkfs.ext3 -qF %s", "holds ext3, not ext4"},
	} {
		v.bring(one)
		save := "cd " + one.dir + " && dd if=" + v.target(one) + " bs=1M iflag=direct status=none of="
		one.sh(fmt.Sprintf(c.make, v.target(one)))
		one.sh(save + "before")
		v.on(one, v.unpublish, v.unstage)
		refused(s.t, v.as("ext4").stage(one), codes.FailedPrecondition, c.said)
		one.isClean()
		v.bring(one)
		one.sh(save + "after")
		if changes := one.sh("cd " + one.dir + "; cmp -l before after 2>&1 | sed -n '1,9p;$p'"); changes != "" {
			s.t.Fatalf("after %s these bytes have changed:\n%s", c.make, changes)
		}
	}
	v.take(one)
	v.as("").bring(one) // uses the existing file system
	v.take(one)
	s.patiently(v.remove)
}

// A host crashes during mkfs, before the superblock is written. Another host may format the volume.
func anInterruptedMkfsIsRepeated(s *site, one, two *host) {
	one.sh(fmt.Sprintf(`mkdir -p %[1]s/bin; cd %[1]s/bin
		printf '#!/bin/sh\nfor d; do :; done; yes | dd of=$d bs=4096 seek=9 count=9 conv=fsync; exit 1' > mkfs.ext4; chmod +x mkfs.ext4`, one.dir))
	restart := func(env ...string) { one.plugin.kill(); one.plugin.env = env; one.plugin.start() }
	restart("PATH=" + one.dir + "/bin:" + one.sh("echo $PATH"))
	v := s.volume("mkfs", "ext4", oneNode)
	s.patiently(v.create)
	v.on(one, v.attach)
	refused(s.t, v.stage(one), codes.Internal, "mkfs.ext4")
	restart()
	v.on(one, v.detach)
	v.bring(two)
	v.write(two, 0, "made")
	wait.Until(s.t, "the mark is gone", func() bool { return s.status(v.id).Config == "" })
	v.take(two)
	s.patiently(v.remove)
}

// A volume is deleted behind the orchestrator's back, and another one gets its address.
func theSerialIsCompared(s *site, one, _ *host) {
	v := s.volume("serial", "ext4", oneNode)
	s.patiently(v.create)
	if access := s.status(v.id).Access; access != report.AccessNobody {
		s.t.Fatalf("a new volume admits: %s", access)
	}
	v.bring(one)
	v.take(one)
	address := v.context["address"]
	s.clade("volume", "delete", address, "--yes", "--force")
	s.clade("volume", "create", "--slot", strings.TrimPrefix(address, "e7."), "--size", "16MiB", "--serial", "by hand")
	refused(s.t, v.stage(one), codes.NotFound, `has the serial number "by hand"`)
	refused(s.t, v.attach(one), codes.NotFound, "no volume has")
	v.on(one, v.detach)
	s.patiently(v.remove)

	static := s.volume("static", "ext4", oneNode)
	static.id = "by hand"
	stranger := &host{id: "stranger@02:00:00:00:00:99"} // unknown to the cluster
	static.on(stranger, static.detach, static.detach)
	if access := s.status(static.id).Access; access != report.AccessNobody {
		s.t.Fatalf("after a detach, a volume that was open to all admits: %s", access)
	}
	static.on(one, static.attach)
	static.on(stranger, static.detach)
	static.context = nil // the node finds it by its serial number
	static.on(one, static.stage, static.publish)
	static.write(one, 0, "static")
	static.take(one)
	s.patiently(static.remove)
}

func existingMountsAreVerified(s *site, one, _ *host) {
	v := s.volume("mounts", "ext4", oneNode)
	s.patiently(v.create)
	v.on(one, v.attach)
	refused(s.t, v.publish(one), codes.FailedPrecondition, "is not staged")
	one.sh("test ! -e " + v.target(one))

	foreign := func(path string, call, undo func(*host) error) {
		one.sh(fmt.Sprintf("mkdir -p %[1]s; mount -t tmpfs other %[1]s; touch %[1]s/theirs", path))
		refused(s.t, call(one), codes.AlreadyExists, "other is mounted")
		v.on(one, undo)
		one.sh(fmt.Sprintf("test -e %[1]s/theirs; umount %[1]s", path))
	}
	foreign(v.staging(one), v.stage, v.unstage)
	v.on(one, v.stage)
	foreign(v.target(one), v.publish, v.unpublish)

	v.on(one, v.publish)
	v.write(one, 0, "there")
	refused(s.t, v.unstage(one), codes.FailedPrecondition, "still published")
	refused(s.t, v.as("block").stage(one), codes.AlreadyExists, "staged as a file system")
	v.on(one, v.unpublish)
	elsewhere := one.dir + "/elsewhere" // as a copy in a container's mount namespace
	hide := fmt.Sprintf("mkdir -p %[2]s; mount --bind %[1]s %[2]s; umount %[1]s", v.staging(one), elsewhere)
	one.sh(hide)
	v.on(one, v.publish) // must not hand out the empty directory
	v.holds(one, 0, "there")

	one.sh(pattern("cached") + " > " + v.target(one) + "/1; umount " + v.staging(one))
	v.take(one)
	one.sh("umount " + elsewhere)
	v.bring(one)
	v.holds(one, 1, "cached")
	v.take(one)
	s.patiently(v.remove)
}

func readOnlyTargets(s *site, one, _ *host) {
	for _, fs := range []string{"block", "ext4"} {
		v := s.volume("readonly-"+fs, fs, oneNode)
		s.patiently(v.create)
		v.bring(one)
		v.write(one, 1, "kept")
		reader := *v
		reader.readOnly = true
		refused(s.t, reader.publish(one), codes.AlreadyExists, "readonly=false")
		reader.pod = "reader"
		reader.on(one, reader.publish, reader.publish)
		if _, err := one.try(reader.writing(one, 1, "no")); err == nil {
			s.t.Fatalf("%s: a read-only target accepts writes", fs)
		}
		reader.holds(one, 1, "kept")
		v.write(one, 2, "still writable")
		reader.on(one, reader.unpublish)
		sessions := one.sessions()
		v.take(one)
		wait.Until(s.t, "the loop devices are free", func() bool { return len(loops(sessions)) == 0 })
		s.patiently(v.remove)
	}
}

// Concurrent identical calls take effect once. If two hosts request a volume simultaneously through
// two controllers, only one gets it.
func concurrentCalls(s *site, one, two *host) {
	other := *s
	other.controller = s.plugin("other", s.controller.namespace, nil, "--mode", "controller", "--dir", s.lab.DataDir("n2"))
	all := []*volume{s.volume("together", "ext4", oneNode), other.volume("together", "ext4", oneNode), s.volume("together", "ext4", oneNode)}
	each := func(call func(i int, v *volume) error) (failed []error) {
		var calls sync.WaitGroup
		errs := make([]error, len(all))
		for i, v := range all {
			calls.Go(func() { errs[i] = call(i, v) })
		}
		calls.Wait()
		for _, err := range errs {
			if err != nil {
				failed = append(failed, err)
			}
		}
		return failed
	}
	if failed := each(func(_ int, v *volume) error { return v.create() }); len(failed) > 0 || all[0].id != all[1].id || all[0].id != all[2].id {
		s.t.Fatalf("created: %s %s %s, %v", all[0].id, all[1].id, all[2].id, failed)
	}
	hosts := []*host{one, two, one}
	failed := each(func(i int, v *volume) error { return v.attach(hosts[i]) })
	won, lost := 0, 2
	if all[0].context == nil {
		won = 1
	} else {
		lost = 1
	}
	if len(failed) != lost {
		s.t.Fatalf("attached to two hosts: %v", failed)
	}
	refused(s.t, failed[0], codes.FailedPrecondition, "")
	v, h := all[won], hosts[won]
	for _, call := range []func(*host) error{v.stage, v.publish} {
		if failed := each(func(int, *volume) error { return call(h) }); len(failed) > 0 {
			s.t.Fatal(failed)
		}
	}
	if n, mounts := h.signalServers(0), h.mounts(); n != 1 || len(mounts) != 2 {
		s.t.Fatalf("%d servers, and the mounts %v", n, mounts)
	}
	v.take(h)
	s.patiently(v.remove)
}

func (v *volume) snapshot(name string) (*spec.Snapshot, error) {
	out, err := v.api().CreateSnapshot(within(v.t), &spec.CreateSnapshotRequest{Name: name, SourceVolumeId: v.id})
	return out.GetSnapshot(), err
}

func (s *site) removeSnapshot(id string) {
	s.t.Helper()
	s.patiently(func() error {
		_, err := s.api().DeleteSnapshot(within(s.t), &spec.DeleteSnapshotRequest{SnapshotId: id})
		return err
	})
}

func snapshotsAndClones(s *site, one, _ *host) {
	v := s.volume("source", "ext4", oneNode)
	v.parameters = map[string]string{"thin": "true", "layout": "1+1"}
	s.patiently(v.create)
	if got := s.status(v.id); !got.Thin || got.Layout != "1+1" {
		s.t.Fatalf("the parameters had no effect: %+v", got)
	}
	v.bring(one)
	v.write(one, 0, "then")
	var first, again *spec.Snapshot
	s.patiently(func() (err error) { first, err = v.snapshot("monday"); return err })
	v.write(one, 0, "now")
	s.patiently(func() (err error) { again, err = v.snapshot("monday"); return err })
	if first.GetSnapshotId() != again.GetSnapshotId() || first.GetSizeBytes() != v.size || !first.GetReadyToUse() {
		s.t.Fatalf("the same snapshot twice: %v, %v", first, again)
	}

	restored, clone := s.volume("restored", "ext4", oneNode), s.volume("clone", "ext4", oneNode)
	restored.size, restored.source = 64*mib, &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{
		Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: first.GetSnapshotId()}}}
	clone.source = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: v.id}}}
	for word, w := range map[string]*volume{"then": restored, "now": clone} {
		s.patiently(w.create)
		w.bring(one) // beside its source
		w.holds(one, 0, word)
		w.fills(one)
		w.write(one, 0, "its own")
	}
	refused(s.t, s.volume("restored", "ext4", oneNode).create(), codes.AlreadyExists, "another source")
	v.holds(one, 0, "now")
	v.take(one)
	refused(s.t, v.remove(), codes.FailedPrecondition, "holds snapshots")
	s.removeSnapshot(first.GetSnapshotId())
	s.removeSnapshot(first.GetSnapshotId())
	s.patiently(v.remove)
	for _, w := range []*volume{restored, clone} {
		s.patiently(w.create) // again, without its source
		w.holds(one, 0, "its own")
		w.take(one)
		s.patiently(w.remove)
	}
}
