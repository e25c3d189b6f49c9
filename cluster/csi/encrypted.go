package csi

import "strings"

// The id of an encrypted volume is its serial number with a prefix. A release without encryption
// would ignore an entry in a context, and store plaintext. It finds no volume with such an id.
const encryptedPrefix = "luks:"

const (
	// labelEncrypted is set when the volume is created. Replicas and restored backups inherit it.
	labelEncrypted = "csi.encrypted"
	// headerBytes is the size of the LUKS header. The sizes and offsets in CSI calls exclude it.
	headerBytes = 16 << 20
)

// Encrypted reports whether the driver encrypts the volume that has these labels.
func Encrypted(labels map[string]string) bool { return labels[labelEncrypted] == "true" }

// VolumeID returns the CSI id of a volume, which Kubernetes calls its handle.
func VolumeID(serial string, encrypted bool) string {
	if encrypted {
		return encryptedPrefix + serial
	}
	return serial
}

// UsableBytes returns how much of a volume or snapshot is available to a workload.
func UsableBytes(size uint64, encrypted bool) uint64 { return size - min(size, overhead(encrypted)) }

func overhead(encrypted bool) uint64 {
	if encrypted {
		return headerBytes
	}
	return 0
}

func isEncryptedID(id string) bool {
	return strings.HasPrefix(id, encryptedPrefix) && id != encryptedPrefix
}

// serialOf is the reverse of VolumeID.
func serialOf(id string) string {
	if isEncryptedID(id) {
		return id[len(encryptedPrefix):]
	}
	return id
}
