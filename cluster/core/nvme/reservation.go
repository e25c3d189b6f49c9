package nvme

import (
	"bytes"
	"slices"

	"clade/membership"
)

// The reservation commands of the I/O queue.
const (
	OpReservationRegister = 0x0D
	OpReservationReport   = 0x0E
	OpReservationAcquire  = 0x11
	OpReservationRelease  = 0x15
)

const (
	reservationActionMask = 7
	reservationIgnoreKey  = 1 << 3
	reservationKeyBytes   = 8

	reportExtended    = 1  // host IDs have 128 bits
	reportRecordBytes = 64 // of the header, and of each registrant
)

// reservationActions lists each command's actions by their codes. Every Preempt also aborts.
var reservationActions = map[uint8][]membership.ReservationAction{
	OpReservationRegister: {membership.ReservationRegister, membership.ReservationUnregister,
		membership.ReservationReplace},
	OpReservationAcquire: {membership.ReservationAcquire, membership.ReservationPreempt, membership.ReservationPreempt},
	OpReservationRelease: {membership.ReservationRelease, membership.ReservationClear},
	OpFenceChange:        {membership.ReservationJoin, membership.ReservationRejoin, membership.ReservationFence},
}

// IsReservation reports whether an I/O command changes or reports the reservation.
func (c *Command) IsReservation() bool {
	return c.Opcode() == OpReservationReport || c.IsFencing() || reservationActions[c.Opcode()] != nil
}

func (c *Command) reservationDataBytes() int {
	switch c.Opcode() {
	case OpReservationRelease:
		return reservationKeyBytes
	case OpFenceChange:
		return 2*reservationKeyBytes + victimBytes
	}
	return 2 * reservationKeyBytes
}

// NewReservation returns a reservation command and its data. The connection identifies the host.
func NewReservation(q membership.ReservationRequest) (Command, []byte) {
	c := NewCommand(OpReservationReport)
	c.setNamespace()
	if q.Action == membership.ReservationReport {
		const length = (1 + membership.MaxRegistrants) * reportRecordBytes
		c.setDword(10, length/4-1)
		c.setDword(11, reportExtended)
		c.setDataBytes(length)
		return c, nil
	}
	if q.Action == membership.ReservationHosts {
		c[0] = OpFenceReport
		c.setDataBytes(DataBytesMax)
		return c, nil
	}
	for opcode, actions := range reservationActions {
		if code := slices.Index(actions, q.Action); code >= 0 {
			c[0], c[40] = opcode, byte(code)
		}
	}
	if q.IgnoreKey {
		c[40] |= reservationIgnoreKey
	}
	c[41] = byte(q.Type)
	keys := le.AppendUint64(le.AppendUint64(nil, q.Key), q.OtherKey)
	data := make([]byte, c.reservationDataBytes())
	copy(data, append(keys, q.Victim...))
	return c, data
}

// Reservation is the reverse of NewReservation. It ignores whether Register asks for persistence
// (CPTPL), because reservations always persist.
func (c *Command) Reservation(data []byte) (q membership.ReservationRequest, status Status) {
	if c.Opcode() == OpReservationReport {
		return membership.ReservationRequest{Action: membership.ReservationReport}, c.checkReport()
	}
	if c.Opcode() == OpFenceReport {
		if c.DataBytes() != DataBytesMax {
			status = InvalidDataLength
		}
		return membership.ReservationRequest{Action: membership.ReservationHosts}, status
	}
	actions, code := reservationActions[c.Opcode()], int(c[40]&reservationActionMask)
	switch {
	case code >= len(actions):
		return q, InvalidField
	case len(data) < c.reservationDataBytes(): // older Linux kernels pad Release to 16 bytes
		return q, InvalidDataLength
	}
	q = membership.ReservationRequest{Action: actions[code], Type: membership.ReservationType(c[41]),
		Key: le.Uint64(data), IgnoreKey: c[40]&reservationIgnoreKey != 0}
	if c.Opcode() != OpReservationRelease {
		q.OtherKey = le.Uint64(data[reservationKeyBytes:])
	}
	if q.Action == membership.ReservationFence {
		q.Victim = string(bytes.TrimRight(data[2*reservationKeyBytes:c.reservationDataBytes()], "\x00"))
	}
	return q, Success
}

func (c *Command) checkReport() Status {
	switch {
	case c.dword(11)&reportExtended == 0:
		return HostIDFormat
	case 4*(uint64(c.dword(10))+1) != uint64(c.DataBytes()):
		return InvalidDataLength
	}
	return Success
}

// ReservationReport returns the extended answer to Report, cut or padded to a length.
func ReservationReport(r *membership.Reservation, length int) []byte {
	b := make([]byte, max(length, (1+len(r.Registrants))*reportRecordBytes))
	le.PutUint32(b, r.Generation)
	b[4] = byte(r.Type)
	le.PutUint16(b[5:], uint16(len(r.Registrants)))
	b[9] = 1 // PTPLS: it persists through a power loss
	for i, x := range r.Registrants {
		record := b[(1+i)*reportRecordBytes:]
		le.PutUint16(record, AnyController)
		if x.Holder {
			record[2] = 1
		}
		le.PutUint64(record[8:], x.Key)
		copy(record[16:], x.HostID[:])
	}
	return b[:length]
}

// ParseReservationReport is the reverse of ReservationReport. A report has no host names.
func ParseReservationReport(b []byte) (r membership.Reservation, err error) {
	if len(b) < reportRecordBytes || len(b)/reportRecordBytes <= int(le.Uint16(b[5:])) {
		return r, ErrMalformed
	}
	r = membership.Reservation{Generation: le.Uint32(b), Type: membership.ReservationType(b[4])}
	for i := range int(le.Uint16(b[5:])) {
		record := b[(1+i)*reportRecordBytes:]
		r.Registrants = append(r.Registrants, membership.Registrant{Holder: record[2]&1 != 0,
			Key: le.Uint64(record[8:]), HostID: membership.UUID(record[16:])})
	}
	return r, nil
}
