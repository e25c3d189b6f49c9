package target_test

import (
	"bytes"
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/membership"
)

// registered is like granted, for a volume at which the host has a key.
func registered(t *testing.T) (*world, *path) {
	w, p := granted(t)
	w.Volume.Attachments[0].Registered = true
	w.Publish()
	return w, p
}

func (p *path) sendReservation(action membership.ReservationAction) uint16 {
	return p.io.send(nvme.NewReservation(membership.ReservationRequest{Action: action, Key: 1}))
}

func TestReservationCommandsAreOffered(t *testing.T) {
	_, p := granted(t)
	p.io.expect(p.sendReservation(membership.ReservationAcquire), nil)
	p.io.expect(p.sendReservation(membership.ReservationJoin), nil)
	p.io.expect(p.io.send(nvme.NewIO(0x0C, firstSector), nil), nvme.InvalidOpcode) // Verify
}

// A late Register would undo a fence.
func TestARegisterOnAnAbandonedPathIsNotSubmitted(t *testing.T) {
	w, abandoned := registered(t)
	w.connect(web1, 0, 1).write(2)
	w.Nodes[0].Limited = true
	abandoned.sendReservation(membership.ReservationRegister)
	w.run(second)
	same(t, len(w.Nodes[0].Waiting), 0)
}

func TestReportsReturnTheirData(t *testing.T) {
	held := &membership.Reservation{Generation: 3}
	hosts := bytes.Repeat([]byte{' '}, nvme.DataBytesMax)
	for action, c := range map[membership.ReservationAction]struct {
		result hostio.Result
		want   []byte
	}{
		membership.ReservationReport: {hostio.Result{Reservation: held}, nvme.ReservationReport(held, 64)},
		membership.ReservationHosts:  {hostio.Result{Hosts: &hostio.Hosts{}, Data: hosts}, hosts},
	} {
		w, p := registered(t)
		id := p.sendReservation(action)
		c.result.Status = hostio.Done
		w.answerLast(c.result)
		same(t, bytes.HasPrefix(p.io.expect(id, nil), c.want), true)
	}
}

func TestAPreemptAbortsWhatCouldUndoIt(t *testing.T) {
	write := func(p *path) uint16 { return p.sendWrite(2) }
	reservation := func(action membership.ReservationAction) func(*path) uint16 {
		return func(p *path) uint16 { return p.sendReservation(action) }
	}
	for name, c := range map[string]struct {
		send      func(*path) uint16
		preempted bool
		want      nvme.Status
	}{
		"a write":                     {write, true, nvme.InternalPathError},
		"a Register":                  {reservation(membership.ReservationRegister), true, nvme.InternalPathError},
		"the loser's own Preempt":     {reservation(membership.ReservationPreempt), true, nvme.Success},
		"a read":                      {(*path).sendRead, true, nvme.Success},
		"a write of a surviving host": {write, false, nvme.Success},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := registered(t)
			id := c.send(p)
			w.Volume.Attachments[0].Registered = !c.preempted
			w.Publish()
			same(t, p.complete(id), c.want)
			same(t, w.Data[0] == 1, c.preempted)
		})
	}
}

// The fence agent takes HostDetached as evidence that its host was fenced.
func TestOnlyADetachIsReportedAsOne(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*target.Volume)
		want   nvme.Status
	}{
		"detached":       {func(v *target.Volume) { v.Attachments = v.Attachments[1:] }, nvme.HostDetached},
		"attached again": {func(v *target.Volume) { v.Attachments[0].Index++ }, nvme.HostDetached},
		"rolled back":    {func(v *target.Volume) { v.Rollbacks++ }, nvme.AccessDenied},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := registered(t)
			c.change(&w.Volume)
			w.Publish()
			p.io.expect(p.sendReservation(membership.ReservationHosts), c.want)
		})
	}
}
