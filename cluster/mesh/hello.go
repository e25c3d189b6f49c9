package mesh

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
)

// The handshake: each side sends one frame of JSON, first the one that dialled. It is the same for all purposes, so that a
// connection of any version and any cluster gets an answer that says what is wrong.
const (
	helloBytesMax = 1 << 20 // a Lineage may be long
	// helloItemsMax bounds the fields and list elements, which take more memory than their text.
	helloItemsMax = 1 << 15
	helloTimeout  = 3 * time.Second
	joinTimeout   = 15 * time.Second
)

// What a connection is for.
const (
	ForPeer  = "peer"     // messages follow
	ForDeath = "guardian" // the guardian's word (A.2); the answer ends the connection
	ForJoin  = "join"     // a node wants to become a member; the answer ends the connection

	ForLineage = "lineage" // see Lineage; the answer ends the connection
	ForRequest = "request" // see Mesh.Ask; the answer ends the connection
)

// Hello is what the dialling side says: Cluster and Node are zero for a join.
type Hello struct {
	wire.Hello
	To   raid.NodeID          `json:"to"` // 0: any node
	Term raid.Term            `json:"term,omitempty"`
	Join *membership.NodeJoin `json:"join,omitempty"`

	Secret  secure.Secret       `json:"secret,omitzero"`    // of the token that lets a node join
	Formats *store.Identity     `json:"formats,omitempty"`  // a disk that a node which is joining would format: is it needed?
	Has     membership.Holdings `json:"has,omitempty"`      // on that disk
	DiskAdd *membership.DiskAdd `json:"disk_add,omitempty"` // of a node that is joining
	Key     membership.UUID     `json:"key"`                // that node's

	Proof []byte `json:"proof,omitempty"` // see secure.JoinerProof

	Succeeds string       `json:"succeeds,omitempty"` // a node's name: asks for Joined.Predecessor
	Replace  *Replacement `json:"replace,omitempty"`  // with Join
	Survey   bool         `json:"survey,omitempty"`   // a machine that is not a member yet may answer too

	Request json.RawMessage `json:"request,omitempty"`
	Lineage *Lineage        `json:"lineage,omitempty"`

	From membership.PublicKey `json:"-"` // what the connection has proven; zero: it is a plain one, as the former release makes them
	Addr string               `json:"-"` // the address from which the connection comes
}

// Welcome is what the listening side answers. Err says why it closes the connection, fit for an operator.
type Welcome struct {
	wire.Hello
	Err       string           `json:"err,omitempty"`
	Duplicate bool             `json:"twin,omitempty"` // Err is that another process lives with the same identity
	Joined    *Joined          `json:"joined,omitempty"`
	Disk      *wire.AdminReply `json:"disk,omitempty"`
	Use       *DiskUse         `json:"use,omitempty"` // of the disk that Formats names; older binaries say nothing

	Reason Reason `json:"reason,omitzero"` // Err in two parts, if it has advice; older binaries omit it

	Proof     []byte `json:"proof,omitempty"`     // see secure.MemberProof
	Temporary bool   `json:"temporary,omitempty"` // a later attempt to join may not get Err
	Soon      bool   `json:"soon,omitempty"`      // with Temporary: only some time has to pass

	Reply json.RawMessage `json:"reply,omitempty"` // to Hello.Request

	Lineage *Lineage `json:"lineage,omitempty"` // comes with a Reason if the caller cannot be a peer

	Applicant *Applicant `json:"applicant,omitempty"` // to Hello.Survey; nil: a member answers
}

// Applicant describes a machine that is not a member of any cluster.
type Applicant struct {
	Peers    []string `json:"peers"`
	NotBlank string   `json:"not_blank"` // why it may have been one; empty: all its disks are blank
}

// DiskUse says what a disk is to the cluster.
type DiskUse struct {
	Disk    raid.DiskID `json:"disk,omitempty"`    // its number; 0: the cluster does not know it
	Unheard bool        `json:"unheard,omitempty"` // it has a number that the node which answers has not heard of yet
	Volumes []string    `json:"volumes,omitempty"` // that count on it
	// Keeps says that the disk holds orphaned data: see membership.State.Orphaned.
	Keeps bool `json:"keeps,omitempty"`
	// ForgottenSpare says that the disk has replaced another, but the cluster knows it by its own
	// number. It may hold the only current shards of that other disk.
	ForgottenSpare bool `json:"forgotten_spare,omitempty"`
}

// Joined is what a new member needs to know.
type Joined struct {
	Node        raid.NodeID `json:"node"`
	Name        string      `json:"name"` // of the cluster
	Shelf       uint16      `json:"shelf"`
	Further     []uint16    `json:"further_shelves,omitempty"`
	SectorCount uint8       `json:"sector_count"`
	Members     []Peer      `json:"members"`

	Keys []membership.KeyOf `json:"keys,omitempty"` // of the members; empty: the cluster does not go by them yet

	FeatureLevel int `json:"feature_level,omitempty"` // 0: 10 at most

	NoSAN bool `json:"no_san,omitempty"` // no member has a SAN
	NVMe  bool `json:"nvme,omitempty"`   // a member serves NVMe/TCP

	Speeds wire.LinkSpeeds `json:"speeds,omitempty"` // of the members' fastest links

	Predecessor *Predecessor `json:"predecessor,omitempty"` // nil: there is no node to replace
}

// Predecessor describes the node that a machine would replace.
type Predecessor struct {
	Disks []KnownDisk          `json:"disks"`
	NVMe  membership.Listeners `json:"nvme"`

	Duties membership.Duties `json:"duties,omitempty"`
}

// KnownDisk identifies a disk of the cluster.
type KnownDisk struct {
	ID   raid.DiskID     `json:"id"`
	UUID membership.UUID `json:"uuid"`
	Path string          `json:"path"` // when it was last attached

	Serial string `json:"serial,omitempty"` // of its drive
}

// Replacement turns a join into the replacement of the node with the same name.
type Replacement struct {
	membership.NodeClaim
	DryRun bool `json:"dry_run,omitempty"`
}

// Reason says why a node refuses a peer, and what to do. Next may be empty.
type Reason struct {
	What string `json:"what"`
	Next string `json:"next"`

	Rejoin bool `json:"rejoin,omitempty"` // the node should add the command that replaces it
	Former bool `json:"former,omitempty"` // the cluster has continued without the node
}

func (r Reason) Error() string { return (&refusal.Error{What: r.What, Next: r.Next}).Error() }

func refuse(next, format string, args ...any) Reason {
	return Reason{What: fmt.Sprintf(format, args...), Next: next}
}

// RefusedError is a peer's own word on why it will not talk.
type RefusedError struct {
	Reason
	Duplicate bool // another process lives with the same identity
	Temporary bool // the member is starting, or has no quorum
	Soon      bool // see Welcome
}

// NewHello returns what this process says of itself.
func NewHello(purpose string, by Self) wire.Hello {
	reads := wire.ReadsAll
	reads.Unsummed, reads.Urgent = true, true
	return wire.Hello{Magic: wire.HelloMagic, Protocol: wire.ProtocolVersion, Feature: membership.MaxFeatureLevel,
		Cluster: by.Cluster, Node: by.Node, Name: by.Name, Purpose: purpose, RealNs: link.RealtimeNs(), Reads: reads}
}

func writeHello(w io.Writer, v any) error {
	frame := bytes.NewBuffer(make([]byte, wire.FrameHeaderBytes))
	if err := json.NewEncoder(frame).Encode(v); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	if frame.Len() > helloBytesMax {
		return fmt.Errorf("handshake of %d bytes, at most %d", frame.Len(), helloBytesMax)
	}
	if err := wire.Seal(frame.Bytes(), nil); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	if _, err := w.Write(frame.Bytes()); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	return nil
}

// readHello reads one side's word into v, whose Hello is h.
func readHello(r io.Reader, v any, h *wire.Hello) error {
	var head [wire.FrameHeaderBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	n, err := wire.FrameLength(head[:])
	if err != nil || n > helloBytesMax {
		return errors.New("handshake: the other side does not speak Clade's node protocol")
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(n))) // a stranger's claim alone allocates nothing
	if err == nil && len(body) < n {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	if err := wire.CheckFrame(head[:], body); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	if items := bytes.Count(body, []byte(",")); items > helloItemsMax {
		return fmt.Errorf("handshake with %d items, at most %d", items, helloItemsMax)
	}
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	switch {
	case h.Magic != wire.HelloMagic:
		return errors.New("handshake: the other side does not speak Clade's node protocol")
	case h.Protocol != wire.ProtocolVersion:
		return fmt.Errorf("handshake: the other side speaks protocol %d, this binary %d: upgrade the older one",
			h.Protocol, wire.ProtocolVersion)
	}
	return nil
}

// greet is the dialling side's handshake. A refusal is a RefusedError.
func greet(c net.Conn, h Hello) (Welcome, error) {
	var w Welcome
	_ = c.SetDeadline(time.Now().Add(helloTimeout)) // a connection without deadlines ends with the process
	defer c.SetDeadline(time.Time{})                //nolint:errcheck // as above
	if err := writeHello(c, h); err != nil {
		return w, err
	}
	if h.Purpose == ForRequest {
		_ = c.SetDeadline(time.Now().Add(requestTimeout + helloTimeout))
	}
	if err := readHello(c, &w, &w.Hello); err != nil {
		return w, err
	}
	switch {
	case w.Err != "":
		return w, &RefusedError{cmp.Or(w.Reason, Reason{What: w.Err}), w.Duplicate, w.Temporary, w.Soon}
	case h.Cluster != membership.UUID{} && w.Cluster != h.Cluster:
		return w, &RefusedError{Reason: refuse("", "the node there belongs to another cluster")}
	case h.To != 0 && w.Node != h.To:
		return w, &RefusedError{Reason: refuse("", "node %d answers where node %d was expected", w.Node, h.To)}
	}
	return w, nil
}
