//go:build linux

package csi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
)

const (
	encryptedKey  = "encrypted"  // in a storage class, and in a volume context
	discardKey    = "discard"    // in the publish context of an encrypted thin volume
	passphraseKey = "passphrase" // in a secret

	luksSignature = "crypto_LUKS"
	// derivationMax is how long one key derivation may delay the next. cryptsetup hangs while its
	// volume is unreachable, which must not block the other volumes.
	derivationMax = 30 * time.Second
)

// passphraseIn returns the passphrase of a secret, byte for byte. call is "stage" or "publish".
func passphraseIn(secret map[string]string, call string) (string, error) {
	names := slices.Sorted(maps.Keys(secret))
	name := passphraseKey
	if len(names) == 1 {
		name = names[0]
	}
	switch {
	case len(names) == 0:
		return "", fmt.Errorf("the volume is encrypted, but its key is missing: the StorageClass must name a Secret "+
			"with a passphrase in %snode-%s-secret-name and -namespace before the claim is created. A static "+
			"PersistentVolume needs nodeStageSecretRef and nodePublishSecretRef", kubernetesKeys, call)
	case strings.TrimSpace(secret[name]) == "":
		return "", fmt.Errorf("the volume is encrypted, but the key %q is missing or empty in its node-%s secret, "+
			"which has the keys %q", name, call, names)
	}
	return secret[name], nil
}

// unlock opens the mapping of an encrypted volume, and first formats the volume if it is blank. If
// the mapping is open already, unlock only checks the passphrase.
func (n *node) unlock(ctx context.Context, s *session, u *use) error {
	if err := errors.Join(machine.NeedProgram("cryptsetup"), machine.NeedProgram("dmsetup")); err != nil {
		return status.Errorf(codes.FailedPrecondition, "%s is encrypted, but %v", s.Address, err)
	}
	device := s.Path()
	held, err := os.Open(device) // while the device is open, no other volume can get its name
	if err != nil {
		return err
	}
	defer held.Close() //nolint:errcheck // nothing is written to it
	if !s.Staged {
		if err := n.ensureHeader(ctx, s, u, device); err != nil {
			return err
		}
	}
	// With its key in the kernel's keyring, a mapping could not grow without the passphrase.
	args := []string{"open", "--type=luks2", "--disable-keyring", device, s.mappingName()}
	if s.dataPath() != "" {
		args = []string{"open", "--test-passphrase", device}
	} else if u.discard {
		args = append(args, "--allow-discards")
	}
	err = n.withPassphrase(u.passphrase, args...)
	const wrongPassphrase = 2
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == wrongPassphrase {
		return status.Errorf(codes.FailedPrecondition, "wrong key: the passphrase in the secret does not unlock %s. "+
			"Restore the original Secret, including any final newline. A clone or a restored volume needs the "+
			"passphrase of its source", s.Address)
	}
	if err != nil && !machine.Exists("/sys/module/dm_crypt") {
		return fmt.Errorf("%w. On the host, try: modprobe dm-crypt", err)
	}
	return err
}

// ensureHeader writes a LUKS header to a blank volume. It leaves the marker set, because an empty
// mapping reads as noise: only the marker permits mkfs after an interruption.
func (n *node) ensureHeader(ctx context.Context, s *session, u *use, device string) error {
	if err := blockdev.AwaitUnclaimed(ctx, device); err != nil {
		return err
	}
	found, err := signature(device)
	if err != nil {
		return err
	}
	if found != "" && found != luksSignature {
		return status.Errorf(codes.FailedPrecondition, "%s should be encrypted, but holds %s without encryption, "+
			"and is not formatted: copy its data into a new encrypted volume", s.Address, found)
	}
	interrupted, err := n.marked(ctx, s)
	if err != nil {
		return err
	}
	if found == luksSignature && (!interrupted || !headerIsUnfinished(device)) {
		return nil
	}
	if u.readOnly {
		return status.Errorf(codes.FailedPrecondition, "%s has no LUKS header, and none is made for read-only use",
			s.Address)
	}
	if !interrupted {
		if err := n.checkBlank(ctx, s, "LUKS header", "restore it from a snapshot or a backup"); err != nil {
			return err
		}
	}
	if err := n.mark(ctx, s, true); err != nil {
		return err
	}
	if err := n.withPassphrase(u.passphrase, luksFormatArgs(device, u.block)...); err != nil {
		return err
	}
	s.newHeader = true
	n.log.Info("wrote a LUKS header", "volume", s.Volume, "address", s.Address)
	return flush(device)
}

// luksFormatArgs pins everything that would depend on the host or on the version of cryptsetup.
func luksFormatArgs(device string, block bool) []string {
	sectorSize := "--sector-size=4096"
	if block {
		sectorSize = "--sector-size=512" // disk images depend on it
	}
	return []string{"luksFormat", "--batch-mode", "--type=luks2", sectorSize,
		"--offset=" + strconv.Itoa(headerBytes/512),
		"--cipher=aes-xts-plain64", "--key-size=512", // a torn sector decrypts to old and new data, not to noise
		"--pbkdf=argon2id", "--pbkdf-memory=32768", "--pbkdf-parallel=1", "--pbkdf-force-iterations=4", device}
}

// headerIsUnfinished reports whether no passphrase at all can unlock a device. luksFormat writes
// the signature first, and the key slot last.
func headerIsUnfinished(device string) bool {
	out, _ := runMapperTool("", "cryptsetup", "luksDump", device) // other failures prove nothing
	return strings.Contains(out, "\nKeyslots:\nTokens:") || strings.Contains(out, "is not a valid LUKS device")
}

// withPassphrase runs a cryptsetup command that derives a key. Each takes 32 MiB, so they take
// turns.
func (n *node) withPassphrase(passphrase string, args ...string) error {
	n.deriving.Lock()
	release := sync.OnceFunc(n.deriving.Unlock)
	defer release()
	defer time.AfterFunc(derivationMax, release).Stop()
	_, err := runMapperTool(passphrase, "cryptsetup", append(args, "--key-file=-")...)
	return err
}

// runMapperTool runs cryptsetup or dmsetup. The program dies with the plugin, so that it cannot
// change a device that the next plugin uses.
func runMapperTool(input, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	// In a container, the program would wait forever for the host's udev.
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DM_DISABLE_UDEV=1")
	cmd.Stdin = strings.NewReader(input)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Linux sends that signal when the parent thread exits
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", program, args[0], err, strings.Join(strings.Fields(string(out)), " "))
	}
	return string(out), err
}
