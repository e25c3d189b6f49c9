package api

// Values of Attachment.Transport.
const (
	TransportAoE  = "aoe"
	TransportNVMe = "nvme"
)

// Values of Host.Auth.
const (
	AuthKey  = "dhchap" // DH-HMAC-CHAP
	AuthNone = "none"   // only the host's source address is checked
)

// HostLogin says how a host logs in over NVMe/TCP.
type HostLogin struct {
	NQN    string `json:"nqn" doc:"As in /etc/nvme/hostnqn on the host"`
	Key    string `json:"key,omitempty" doc:"In DHHC-1 form. Default: keep or generate one, and return it"`
	From   string `json:"from,omitempty" doc:"Admit it only from this IP address or prefix"`
	NoAuth bool   `json:"no_auth,omitempty" doc:"Admit it without a key. Requires from"`
	Revoke bool   `json:"revoke,omitempty" doc:"Revoke old keys. In a PUT, key defaults to a new one"`
}

// RequestsKey reports whether the response will contain the host's key. The login may be nil.
func (l *HostLogin) RequestsKey() bool { return l != nil && l.Key == "" && !l.NoAuth }

// NVMeAttachment is the NVMe subsystem through which one host uses a volume.
type NVMeAttachment struct {
	Host  string   `json:"host"`
	NQN   string   `json:"nqn" doc:"Of the subsystem. It changes after a detach, a rollback or a recovery"`
	NGUID string   `json:"nguid" doc:"Of the namespace, in hexadecimal. It never changes"`
	Paths []string `json:"paths,omitempty" doc:"Names of the nodes that the host is connected to"`

	Sources []string `json:"sources,omitempty" doc:"IP addresses that the host is connected from"`
	Refused []string `json:"refused,omitempty" doc:"IP addresses of other machines that lately used the host's NQN"`
	Stale   []string `json:"stale,omitempty" doc:"Nodes on which the host is still connected to an ended attachment"`
	OldKey  bool     `json:"old_key,omitempty" doc:"A connection uses a key that has been replaced"`

	Ambiguous []string `json:"ambiguous,omitempty" doc:"Sources that use the same listener: ports, or clones"`
	ReadOnly  bool     `json:"read_only,omitempty" doc:"Writes fail, because the host takes no ANA change notices"`
}

// Reservation is the state of a volume's NVMe reservation.
type Reservation struct {
	Type        int          `json:"type" doc:"1 to 6, as in NVMe; 0: hosts are only registered"`
	TypeName    string       `json:"type_name"`
	Generation  uint32       `json:"generation" doc:"As in a reservation report"`
	Registrants []Registrant `json:"registrants"`
	Fenced      []string     `json:"fenced,omitempty" doc:"Attached hosts that may not write"`
}

// Registrant is a host that has registered a reservation key.
type Registrant struct {
	Host     string `json:"host"`
	Key      string `json:"key" doc:"In hexadecimal, such as 0x1f"`
	Holder   bool   `json:"holder"`
	Detached bool   `json:"detached,omitempty" doc:"A detach keeps the registration"`
}

// ClearReservationOptions are the options for clearing an NVMe reservation.
type ClearReservationOptions struct {
	Force bool   `query:"force" doc:"Required if a host is registered. Fenced hosts can then write again"`
	Seen  uint64 `query:"seen" doc:"From /v1/sync. Reject the request if it could undo a later change"`

	DryRun bool `query:"dry_run" doc:"Only check the request and describe its effects"`
}
