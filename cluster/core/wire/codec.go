package wire

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/fxamacker/cbor/v2"
	"google.golang.org/protobuf/proto"

	"clade/cluster/core/groups"
	"clade/cluster/core/lease"
	"clade/membership"
	"clade/raid"
)

// The peer protocol: after the handshake both sides send frames
//
//	length u32 | crc32c u32 | kind u8 | relayed u8 [from u64 to u64] | body
//
// all big-endian. length counts what follows the checksum, which covers the same bytes. Blocks stand raw at the end of the
// body: they are gathered when sent and views of the frame when received. Requests that carry blocks go to peers that read it (Reads) as
//
//	length u32 | crc32c u32 | wireSummed u8 | covered u32 | kind u8 ...
//
// where the checksum covers only so many bytes, not the blocks: each of those has one of its own, which its owner has computed and which
// stays with it until it is in place.
const (
	FrameHeaderBytes = 8
	MessageBytesMax  = 16 << 20
	LongBytesMax     = 512 << 20 // of a packed snapshot, for a peer that reads it (Reads)
	ProtocolVersion  = 1
	listMax          = 1 << 20
)

// The kinds of messages on the wire; part of the format.
const (
	wireRaft = iota + 1
	wireRequest
	wireReply
	wireHeartbeat
	wireHeartbeatAck
	wireRevoke
	wireRevokeReply
	wireDead
	wireAdmin
	wireAdminReply
	wireRelease
	wireSummed // no kind, but what stands before it
	wirePacked // wireRaft, packed
	wirePassed
	wireFetch
	wireFetched
	wireGroupOrder
	wireGroupReport
	wireHistory
)

const summedBytes = 1 + 4

// anyText reads CBOR and takes a text as it is, as JSON does: an error may name a file, whose name is any bytes, or have been cut short. A
// message that is refused costs its connection, and with it the lease.
var anyText = func() cbor.DecMode {
	m, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	if err != nil {
		panic(err)
	}
	return m
}()

// ErrMalformed is what every undecodable message wraps, ErrTooLong what is said of one that nobody would take.
var (
	ErrMalformed = errors.New("malformed peer message")
	ErrTooLong   = errors.New("peer message is too long")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Hello is the first frame of a connection, in JSON: who is there, and what it can do. It is how a node of another cluster, an
// older protocol or a newer feature level is told why it cannot talk.
type Hello struct {
	Magic    string          `json:"magic"`
	Protocol int             `json:"protocol"`
	Feature  int             `json:"feature"`
	Cluster  membership.UUID `json:"cluster"`
	Node     raid.NodeID     `json:"node"`
	Name     string          `json:"name"`
	Purpose  string          `json:"purpose"`         // "peer", "guardian" or "join"
	RealNs   int64           `json:"real_ns"`         // wall clock, to warn of a wrong one
	Run      string          `json:"run,omitempty"`   // random, of this process; older ones say nothing, as of
	Host     string          `json:"host,omitempty"`  // what its machine calls itself
	Plain    bool            `json:"plain,omitempty"` // after the hellos it would go on in plain text, if the other side would, too
	// How far Raft's log goes: what this process has applied, had when it started, and was behind then (the first peer's Applied). The last two are
	// said while the process is new.
	Applied uint64 `json:"applied,omitempty"`
	LogEnd  uint64 `json:"log_end,omitempty"`
	Met     uint64 `json:"met,omitempty"`
	Reads
}

// Reads is what a peer can read beyond what the first version could.
type Reads struct {
	CBOR bool `json:"cbor"` // what else would be JSON, for a fifth of the time
	Sums bool `json:"sums"` // requests whose blocks have checksums of their own

	Packed bool `json:"packed"` // snapshots that are packed: those of many large volumes are longer than a message may be
	Long   bool `json:"long"`   // those that are too long though they are packed

	Raw bool `json:"raw"` // a transfer's data after the CBOR, not within it

	// Unsummed are disk replies without a checksum. They are sent only on encrypted connections,
	// whose authentication tags cover the same bytes.
	Unsummed bool `json:"unsummed"`
	// Urgent records carry control messages in the middle of another message. Only encrypted
	// connections have records.
	Urgent bool `json:"urgent"`

	History bool `json:"history"` // PeerMessage.History
}

// ReadsAll is what this version reads on any connection.
var ReadsAll = Reads{CBOR: true, Sums: true, Packed: true, Long: true, Raw: true, History: true}

// HelloMagic opens every Hello.
const HelloMagic = "clade-peer"

// Seal fills the length and checksum of the frame that begins at hdr[0:8], whose body is the rest of hdr and payload.
func Seal(hdr []byte, payload [][]byte) error { return seal(hdr, payload, MessageBytesMax) }

func seal(hdr []byte, payload [][]byte, longest int) error {
	crc := crc32.Update(0, castagnoli, hdr[FrameHeaderBytes:])
	if hdr[FrameHeaderBytes] != wireSummed {
		for _, p := range payload {
			crc = crc32.Update(crc, castagnoli, p)
		}
	}
	binary.BigEndian.PutUint32(hdr[4:], crc)
	return putLength(hdr, payload, longest)
}

func putLength(hdr []byte, payload [][]byte, longest int) error {
	n := len(hdr) - FrameHeaderBytes
	for _, p := range payload {
		n += len(p)
	}
	if n > longest {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrTooLong, n, longest)
	}
	binary.BigEndian.PutUint32(hdr, uint32(n))
	return nil
}

// FrameLength reads the length of the body from a frame's first eight bytes.
func FrameLength(h []byte) (int, error) {
	n := binary.BigEndian.Uint32(h)
	if n > LongBytesMax {
		return 0, fmt.Errorf("%w: %d bytes, at most %d", ErrMalformed, n, LongBytesMax)
	}
	return int(n), nil
}

// CheckFrame compares a body with the checksum in its frame's first eight bytes, as far as that covers it: DecodeMessage checks the rest.
func CheckFrame(h, body []byte) error {
	if len(body) >= summedBytes && body[0] == wireSummed {
		body = body[:min(uint64(binary.BigEndian.Uint32(body[1:])), uint64(len(body)))]
	}
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(h[4:]) {
		return fmt.Errorf("%w: checksum", ErrMalformed)
	}
	return nil
}

// MayBeUnsummed reports whether a body needs no CheckFrame if it has arrived encrypted.
func MayBeUnsummed(body []byte) bool { return len(body) > 0 && body[0] == wireReply }

// EncodeMessage appends the frame of m to hdr without the raw blocks, which it appends to blocks, to be gathered behind it; both must be empty.
// Nothing of m is copied but its small fields. to is what whoever it is for can read.
func EncodeMessage(hdr []byte, blocks [][]byte, m *PeerMessage, to Reads) (head []byte, payload [][]byte, err error) {
	w := writer{b: append(hdr, make([]byte, FrameHeaderBytes)...), payload: blocks}
	if w.sums = to.Sums && carriesBlocks(m.Request); w.sums {
		w.u8(wireSummed)
		w.u32(0) // in the end
	}
	kind, body := m.kind(to)
	if kind == 0 {
		return nil, nil, fmt.Errorf("%w: empty", ErrMalformed)
	}
	w.u8(kind)
	if m.Relay != nil {
		w.u8(1)
		w.u64(uint64(m.Relay.From))
		w.u64(uint64(m.Relay.To))
	} else {
		w.u8(0)
	}
	switch kind {
	case wireRaft:
		w.b, err = proto.MarshalOptions{}.MarshalAppend(w.b, m.Raft)
	case wirePacked:
		w.b, err = appendPacked(w.b, m.Raft)
	case wireRequest:
		w.request(m.Request)
	case wireReply:
		w.reply(m.Reply)
	case wireFetch:
		w.fetch(m.Fetch)
	case wireFetched:
		w.fetched(m.Fetched)
	default:
		err = w.document(m, body, to)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("encode peer message: %w", err)
	}
	if w.sums {
		binary.BigEndian.PutUint32(w.b[FrameHeaderBytes+1:], uint32(len(w.b)-FrameHeaderBytes))
	}
	longest := MessageBytesMax
	if to.Long && (kind == wirePacked || kind == wireReply) { // a disk's report on a long journal
		longest = LongBytesMax
	}
	if to.Unsummed && kind == wireReply {
		return w.b, w.payload, putLength(w.b, w.payload, longest)
	}
	return w.b, w.payload, seal(w.b, w.payload, longest)
}

// kind returns the kind of m, or 0 if it is empty. It also returns the body, if that is a document.
func (m *PeerMessage) kind(to Reads) (kind byte, body any) {
	switch {
	case m.Raft != nil && to.Packed && len(m.Raft.GetSnapshot().GetData()) >= packBytes:
		kind = wirePacked
	case m.Raft != nil:
		kind = wireRaft
	case m.Request != nil:
		kind = wireRequest
	case m.Reply != nil:
		kind = wireReply
	case m.Heartbeat != nil:
		kind, body = wireHeartbeat, m.Heartbeat
	case m.HeartbeatAck != nil:
		kind, body = wireHeartbeatAck, m.HeartbeatAck
	case m.Revoke != nil:
		kind, body = wireRevoke, m.Revoke
	case m.RevokeReply != nil:
		kind, body = wireRevokeReply, m.RevokeReply
	case m.Dead != nil:
		kind, body = wireDead, m.Dead
	case m.Admin != nil:
		kind, body = wireAdmin, m.Admin
	case m.AdminReply != nil:
		kind, body = wireAdminReply, m.AdminReply
	case m.ReleaseVolume != nil:
		kind, body = wireRelease, m.ReleaseVolume
	case m.Passed != nil:
		kind, body = wirePassed, m.Passed
	case m.Fetch != nil:
		kind = wireFetch
	case m.Fetched != nil:
		kind = wireFetched
	case m.GroupOrder != nil:
		kind, body = wireGroupOrder, m.GroupOrder
	case m.GroupReport != nil:
		kind, body = wireGroupReport, m.GroupReport
	case m.History != nil:
		kind, body = wireHistory, m.History
	}
	return kind, body
}

// document appends the body of m as CBOR, or as JSON for a peer that cannot read that.
func (w *writer) document(m *PeerMessage, body any, to Reads) error {
	marshal := json.Marshal
	if to.CBOR {
		marshal = cbor.Marshal
	}
	if to.CBOR && to.Raw && m.TransferBytes() > 0 {
		var data []byte
		body, data = m.withoutTransferData()
		w.payload = append(w.payload, data)
	}
	text, err := marshal(body)
	w.b = append(w.b, text...)
	return err
}

// DecodeMessage reads a body whose checksum is right. Blocks of the result are views of body, which belongs to the message from
// then on.
func DecodeMessage(body []byte) (*PeerMessage, error) { return (&Incoming{Body: body}).Decode() }

// Decode reads the body, whose checksum is right. The message is a view of it.
func (in *Incoming) Decode() (*PeerMessage, error) {
	body := in.Body
	r := reader{b: body, in: in}
	covered := 0
	if r.sums = len(body) > 0 && body[0] == wireSummed; r.sums {
		r.u8()
		covered = int(r.u32())
	}
	kind, relayed := r.u8(), r.u8()
	m := &in.msg
	if relayed == 1 {
		m.Relay = &Relay{From: raid.NodeID(r.u64()), To: raid.NodeID(r.u64())}
	}
	if r.failed || relayed > 1 || r.sums && kind != wireRequest {
		return nil, fmt.Errorf("%w: header", ErrMalformed)
	}
	var into any
	switch kind {
	case wireRaft, wirePacked:
		var err error
		if m.Raft, err = raftMessage(r.b, kind == wirePacked); err != nil {
			return nil, fmt.Errorf("%w: raft: %w", ErrMalformed, err)
		}
		return m, nil
	case wireRequest:
		m.Request = r.request()
		r.failed = r.failed || r.sums && covered != len(body)-r.raw
	case wireReply:
		m.Reply = r.reply()
	case wireFetch:
		m.Fetch = new(r.fetch())
	case wireFetched:
		m.Fetched = r.fetched()
	default:
		into = m.newDocument(kind)
		r.failed = into == nil
	}
	if into != nil {
		if len(r.b) > 1<<20 {
			return nil, fmt.Errorf("%w: kind %d of %d bytes", ErrMalformed, kind, len(r.b))
		}
		unmarshal := m.unmarshalCBOR
		if len(r.b) > 0 && r.b[0] == '{' { // CBOR begins a long text so, and none of these is one
			unmarshal = json.Unmarshal
		}
		if err := unmarshal(r.b, into); err != nil {
			return nil, fmt.Errorf("%w: kind %d: %w", ErrMalformed, kind, err)
		}
		return m, nil
	}
	if r.failed || len(r.b) != 0 {
		return nil, fmt.Errorf("%w: kind %d", ErrMalformed, kind)
	}
	in.attachDone()
	return m, nil
}

// newDocument adds the part for a kind whose body is CBOR or JSON, and returns it. For any other
// kind it returns nil.
func (m *PeerMessage) newDocument(kind byte) any {
	switch kind {
	case wireHeartbeat:
		m.Heartbeat = &Heartbeat{}
		return m.Heartbeat
	case wireHeartbeatAck:
		m.HeartbeatAck = &lease.HeartbeatAck{}
		return m.HeartbeatAck
	case wireRevoke:
		m.Revoke = &lease.RevokeRequest{}
		return m.Revoke
	case wireRevokeReply:
		m.RevokeReply = &lease.RevokeReply{}
		return m.RevokeReply
	case wireDead:
		m.Dead = &membership.NodeTerm{}
		return m.Dead
	case wireAdmin:
		m.Admin = &AdminRequest{}
		return m.Admin
	case wireAdminReply:
		m.AdminReply = &AdminReply{}
		return m.AdminReply
	case wireRelease:
		m.ReleaseVolume = &ReleaseVolume{}
		return m.ReleaseVolume
	case wirePassed:
		m.Passed = &PassedFrame{}
		return m.Passed
	case wireGroupOrder:
		m.GroupOrder = &groups.Order{}
		return m.GroupOrder
	case wireGroupReport:
		m.GroupReport = &groups.Report{}
		return m.GroupReport
	case wireHistory:
		m.History = &History{}
		return m.History
	}
	return nil
}
