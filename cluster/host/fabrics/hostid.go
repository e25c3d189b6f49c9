package fabrics

import (
	"crypto/sha1"
	"path/filepath"
	"strings"
	"uuid"

	"clade/cluster/host/machine"
	"clade/store/device"
)

// Clones of a machine share its NQN, so nodes tell them apart by their host IDs. Linux allows only
// one ID per NQN, also for the targets of other vendors. So the ID must agree with nvme-cli's.
const (
	idFile       = "/etc/nvme/hostid"
	idOwnerFile  = "/etc/nvme/hostid.clade" // the content of idFile, and the machine that used it
	firmwareFile = "/sys/class/dmi/id/product_uuid"
)

// id returns the host ID for the system below a directory.
func (h Host) id(root string) uuid.UUID {
	read := func(file string) string { return machine.Text(filepath.Join(root, file)) }
	for _, c := range controllers(root) {
		if id, err := uuid.Parse(c.read("hostid")); err == nil && c.read("hostnqn") == h.NQN {
			return id
		}
	}
	derived := nameBasedID(uuid.Nil(), h.NQN+read(firmwareFile)+read("/etc/machine-id"))
	if h.NQN != localNQN(root) {
		return derived
	}
	id, err := uuid.Parse(read(idFile))
	if err != nil {
		id = derived
		_ = storeID(root, id) // the next boot computes the same ID
	}
	return renewIfCloned(root, id)
}

// nameBasedID returns a UUID of version 5. Reservations name hosts by their IDs, so it must never
// change.
func nameBasedID(space uuid.UUID, name string) uuid.UUID {
	sum := sha1.Sum(append(space[:], name...))
	sum[6], sum[8] = sum[6]&0x0f|0x50, sum[8]&0x3f|0x80 // the version and the variant
	return uuid.UUID(sum[:16])
}

func storeID(root string, id uuid.UUID) error {
	return device.ReplaceFile(filepath.Join(root, idFile), []byte(id.String()+"\n"), 0o644)
}

// renewIfCloned replaces the ID in idFile if a machine with another firmware UUID has used it.
func renewIfCloned(root string, id uuid.UUID) uuid.UUID {
	firmware := machine.Text(filepath.Join(root, firmwareFile))
	ownerFile := filepath.Join(root, idOwnerFile)
	owner, used := strings.CutPrefix(machine.Text(ownerFile), id.String()+" ")
	if firmware == "" || (used && owner == firmware) {
		return id
	}
	if used {
		id = nameBasedID(id, firmware)
		if storeID(root, id) != nil {
			return id // the next boot computes the same ID
		}
	}
	_ = device.ReplaceFile(ownerFile, []byte(id.String()+" "+firmware+"\n"), 0o600) // /etc may be read-only
	return id
}
