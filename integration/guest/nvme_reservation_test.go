package guest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/membership"
)

// TestNVMeHostReservations needs the newest kernel, whose own target has reservations.
func TestNVMeHostReservations(t *testing.T) {
	needLong(t)
	site := newNVMeLab(t, lab.Spec{NoSAN: true})
	s := site.bootNVMe(Features{Kernel: LinuxNewest}, Spec{Name: "nv", Disks: []string{site.reservationTools()}}, 1)
	defer s.logEvidence()
	s.sh(`mkdir /opt; cd /opt; cpio -id < /dev/vdb
		for m in *.xz; do xzcat $m > m.ko; insmod m.ko || true; done; chmod +x ld-linux* blkpr`)
	ours, theirs := s.connectToBothTargets()
	s.compareWithLinux(ours, theirs)
	s.clade("volume clear-reservation db --force")
	s.reserveWithTools(ours[0])
}

// reservationTools returns an archive with the modules of Linux's target, and with blkpr and its C
// library from Debian 13. Debian 12 has no blkpr.
func (s *site) reservationTools() string {
	t, ctx, cache := s.t, within(s.t, 10*time.Minute), cacheDir(s.t)
	linux, err := LinuxNewest.unpack(ctx, cache)
	must(t, err)
	modules, err := linux.modules(ctx, []string{"nvmet-tcp", "brd"})
	must(t, err)
	trixie, err := suiteApt(ctx, cache, "trixie")
	must(t, err)
	programs, err := trixie.unpack(ctx, cache, "", []string{"util-linux-extra", "libc6"})
	must(t, err)
	f, err := os.Create(filepath.Join(s.dir, "tools"))
	must(t, err)
	a := newArchive(f)
	for i, m := range modules {
		a.file(fmt.Sprintf("%02d-%s", i, filepath.Base(m)), m)
	}
	for _, name := range []string{"blkpr", "libc.so.6", "ld-linux-x86-64.so.2"} {
		at, err := programs.find(name, []string{"usr/sbin", "usr/lib/x86_64-linux-gnu"})
		must(t, err)
		a.file(name, filepath.Join(programs.root, at))
	}
	must(t, a.close())
	must(t, f.Close())
	return f.Name()
}

// connectToBothTargets connects three hosts to the volume, and to a target in the guest.
func (s *nvmeSite) connectToBothTargets() (ours, theirs []*nvmehost.Host) {
	const subsystem = "nqn.2026-01.test:linux"
	s.sh(`mkdir /cfg; mount -t configfs none /cfg; cd /cfg/nvmet; s=$PWD/subsystems/%s; n=$s/namespaces/1
		mkdir $s $n ports/1; echo 1 > $s/attr_allow_any_host
		echo /dev/ram0 > $n/device_path; echo 1 > $n/resv_enable; echo 1 > $n/enable
		cd ports/1; echo tcp > addr_trtype; echo ipv4 > addr_adrfam; echo 10.79.0.10 > addr_traddr
		echo 4420 > addr_trsvcid; ln -s $s subsystems/`, subsystem)
	ctx := within(s.t, 2*time.Minute)
	connect := func(opt nvmehost.Options, nqn string, at ...netip.AddrPort) *nvmehost.Host {
		opt.KeepAlive = time.Minute
		h, err := nvmehost.Connect(ctx, opt, nqn, at)
		must(s.t, err)
		s.t.Cleanup(h.Close)
		return h
	}
	for i := range 3 {
		opt, err := s.lab.AddNVMeHost(ctx, fmt.Sprint("h", i), 1)
		must(s.t, err)
		found, err := nvmehost.Discover(ctx, opt, s.lab.NVMeAddrs()[0])
		must(s.t, err)
		ours = append(ours, connect(opt, found[0].NQN, found[0].Ports...))
		theirs = append(theirs, connect(opt, subsystem, netip.MustParseAddrPort("10.79.0.10:4420")))
	}
	return ours, theirs
}

// linuxDeparts reports whether Linux's target is known to treat a command differently.
func linuxDeparts(r *membership.Reservation, q *membership.ReservationRequest) bool {
	own := r.Registrant(q.Host)
	if q.Action == membership.ReservationReplace && q.OtherKey == 0 {
		return true // Clade unregisters the host, as Linux's own block layer expects
	}
	if own == nil || !own.Holder || own.Key != q.Key {
		return false
	}
	shared := r.Type >= membership.WriteExclusiveAllRegistrants
	severalHolders := shared && len(r.Registrants) > 1 // it treats only one as the holder
	switch q.Action {
	case membership.ReservationAcquire:
		return severalHolders && q.Type == r.Type
	case membership.ReservationRelease: // a wrong type is a conflict instead of an invalid field
		return severalHolders || q.Type != r.Type
	case membership.ReservationPreempt: // a holder only changes the type, and unregisters no host
		valid := !q.IgnoreKey && q.Type != membership.NotReserved && q.Type <= membership.ExclusiveAccessAllRegistrants
		sharesKey := func(x membership.Registrant) bool { return x.Host != q.Host && x.Key == own.Key }
		return !shared && (q.OtherKey != own.Key || (valid && slices.ContainsFunc(r.Registrants, sharesKey)))
	}
	return false
}

func randomReservationCommand(rnd *rand.Rand, r *membership.Reservation, host int) membership.ReservationRequest {
	actions := []membership.ReservationAction{"register", "register", "register", "register", "acquire", "acquire",
		"acquire", "preempt", "preempt", "preempt", "release", "release", "replace", "unregister", "clear"}
	q := membership.ReservationRequest{Host: fmt.Sprint(host), Action: actions[rnd.IntN(len(actions))],
		Type: membership.ReservationType(rnd.IntN(8)), Key: rnd.Uint64N(4), OtherKey: rnd.Uint64N(4),
		IgnoreKey: rnd.IntN(10) == 0}
	if own := r.Registrant(q.Host); own != nil && rnd.IntN(8) > 0 {
		q.Key = own.Key
	}
	if r.Type != membership.NotReserved && rnd.IntN(2) == 0 {
		q.Type = r.Type
	}
	return q
}

// reservationEffect is a command's status, and what some host then sees and may do.
type reservationEffect struct {
	Status, Read, Write error
	Report              membership.Reservation
}

// withoutMore clears the bit of a status that points to the error log, which Clade leaves empty.
func withoutMore(err error) error {
	if status, ok := errors.AsType[nvme.Status](err); ok {
		return status &^ 0x2000
	}
	return err
}

func (s *nvmeSite) compareWithLinux(ours, theirs []*nvmehost.Host) {
	const commands = 1500
	ctx, rnd := within(s.t, 10*time.Minute), rand.New(rand.NewPCG(need.Seed(s.t), 0))
	var state membership.Reservation // only guides the choice of commands
	types := map[membership.ReservationType]int{}
	for done := 0; done < commands; {
		sender, observer := rnd.IntN(len(ours)), rnd.IntN(len(ours))
		q := randomReservationCommand(rnd, &state, sender)
		if linuxDeparts(&state, &q) {
			continue
		}
		try := func(hosts []*nvmehost.Host) (e reservationEffect) {
			var err error
			e.Status = withoutMore(hosts[sender].Reserve(ctx, q))
			e.Report, err = hosts[observer].Reservation(ctx)
			must(s.t, err)
			e.Read = withoutMore(hosts[observer].Read(ctx, 0, make([]byte, 512)))
			e.Write = withoutMore(hosts[observer].Write(ctx, 0, make([]byte, 512)))
			return e
		}
		if got, want := try(ours), try(theirs); !reflect.DeepEqual(got, want) {
			s.t.Errorf("command %d, %+v on %+v, seen by %d:\nClade: %+v\nLinux: %+v",
				done, q, state, observer, got, want)
			return
		}
		state, _ = state.Apply(q)
		types[state.Type]++
		done++
	}
	s.t.Logf("commands by the resulting type: %v", types)
	if len(types) != 7 {
		s.t.Error("some type was never acquired")
	}
}

// reserveWithTools uses nvme-cli, and the kernel's own interface through blkpr.
func (s *nvmeSite) reserveWithTools(rival *nvmehost.Host) {
	const blkpr = "/opt/ld-linux-x86-64.so.2 --library-path /opt /opt/blkpr /dev/nvme?n1 "
	const write = "dd if=/dev/zero of=$(echo /dev/nvme?n1) bs=4k count=1 oflag=direct"
	ctx := within(s.t, 5*time.Minute)
	s.attachGuest(nvmeHostNQN, nvmeNoAuth)
	s.sh("nvme discover -t tcp -a 10.78.0.1 | grep 'current discovery'; nvme connect-all -t tcp -a 10.78.0.1")
	s.awaitPaths()
	s.sh(`d=$(echo /dev/nvme?n1); nvme id-ns $d | grep 'rescap.*0xff'
		for f in 1 2 4 5 0x83; do nvme get-feature $d -f $f; done
		nvme resv-register $d --nrkey 10 --cptpl 3; nvme resv-acquire $d --crkey 10 --rtype 1
		nvme resv-report $d --eds --numd 63 | grep 'rkey *: a'
		nvme resv-release $d --crkey 10 --rtype 1`)
	s.sh(blkpr + "-c reserve -k 10 -t write-exclusive-reg-only; " + write)
	must(s.t, rival.Reserve(ctx, membership.ReservationRequest{Action: membership.ReservationRegister, OtherKey: 11}))
	must(s.t, rival.Reserve(ctx, membership.ReservationRequest{Action: membership.ReservationPreempt, Key: 11,
		OtherKey: 10, Type: membership.WriteExclusive}))
	s.refused(write, "Invalid exchange")
	s.refused("nvme resv-acquire /dev/nvme?n1 --crkey 10 --rtype 1", "Reservation Conflict")
	s.t.Log(s.clade("volume show db"))

	s.sh(blkpr + "-c register -k 12; " + blkpr + "-c preempt-abort -K 12 -k 11 -t exclusive-access; " + write)
	if rival.Read(ctx, 0, make([]byte, 512)) == nil {
		s.t.Error("the preempted host can read")
	}
	s.sh(blkpr + "-c release -k 12 -t exclusive-access; " + blkpr + "-c clear -k 12")
	if r, err := rival.Reservation(ctx); err != nil || len(r.Registrants) > 0 {
		s.t.Errorf("after the clear: %+v, %v", r, err)
	}
}
