//go:build linux

package fabrics

import (
	"context"
	"testing"

	"clade/cluster/core/nvme/target"
	"clade/cluster/host/machine"
)

const volumeNQN = target.NQNPrefix + "aa:1"

// fakeSystem replaces the machine's files by an empty directory.
func fakeSystem(t *testing.T) {
	root, digests := systemRoot, digestsDir
	t.Cleanup(func() { systemRoot, digestsDir = root, digests })
	systemRoot, digestsDir = t.TempDir(), t.TempDir()
}

func putPath(t *testing.T, name, state string) {
	dir := systemRoot + "/sys/class/nvme/" + name
	put(t, dir+"/subsysnqn", volumeNQN)
	put(t, dir+"/state", state)
}

// checkForClone is AwaitUnused without the wait, for a volume that the nodes report as connected.
func checkForClone(t *testing.T) error {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var v Volume
	v.NQN, v.InUse = volumeNQN, true
	return v.AwaitUnused(ctx, web)
}

func TestAConnectedHostIsNotItsOwnClone(t *testing.T) {
	fakeSystem(t)
	putPath(t, "nvme0", "live")
	if err := checkForClone(t); err != nil {
		t.Error(err)
	}
}

func TestARefusedCloneRenewsItsHostID(t *testing.T) {
	fakeSystem(t)
	put(t, systemRoot+"/etc/nvme/hostnqn", web.NQN)
	put(t, systemRoot+firmwareFile, "original")
	original := web.id(systemRoot).String()
	put(t, systemRoot+firmwareFile, "clone")
	wantError(t, checkForClone(t), "a second machine")
	if id := machine.Text(systemRoot + idFile); id == "" || id == original {
		t.Errorf("the clone's ID is %q, and the original's %q", id, original)
	}
}

func TestDigestsAreClearedOnceAllPathsAreBeingDeleted(t *testing.T) {
	fakeSystem(t)
	if err := setDigests(volumeNQN, Digests{Data: true}); err != nil {
		t.Fatal(err)
	}
	putPath(t, "nvme0", "deleting")
	putPath(t, "nvme1", "connecting")
	wantError(t, setDigests(volumeNQN, Digests{}), "cannot be changed")
	putPath(t, "nvme1", "deleting (no IO)")
	if err := setDigests(volumeNQN, Digests{}); err != nil || digestsOf(volumeNQN).Data {
		t.Errorf("digests %+v: %v", digestsOf(volumeNQN), err)
	}
}
