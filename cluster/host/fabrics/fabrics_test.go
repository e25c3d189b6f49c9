//go:build linux

package fabrics

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
	"clade/integration/nvmetest"
	"clade/raid"
)

var (
	web        = Host{NQN: "nqn.web", Key: nvme.NewKey([32]byte{1})}
	attachment = target.Attachment{Index: 5, Host: 1, HostNQN: web.NQN, Key: web.Key}
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), web.Key.Reveal()[10:30]) {
		t.Errorf("got %v, want an error with %q and without the key", err, text)
	}
}

func addVolume(c *nvmetest.Cluster, id int, name string) {
	c.Do(func(state *targettest.Cluster) {
		state.Volume.ID = raid.VolumeID(id)
		state.Volume.Name = name
		state.Volume.Address = fmt.Sprint("e7.", id)
		state.Publish()
	})
}

func TestLocate(t *testing.T) {
	c := nvmetest.Start(t, targettest.New(3, 1<<20, attachment))
	for id := 1; id <= 20; id++ { // more than one read returns
		addVolume(c, id, fmt.Sprint("db", id))
	}
	c.Kill(0)
	v, err := Locate(t.Context(), web, c.Addresses, "db20")
	if err != nil || v.Address != "e7.20" || !v.NeedsKey || !slices.Equal(v.Ports, c.Addresses) {
		t.Fatal(v, err)
	}
	for _, which := range []string{v.NQN, v.Address, fmt.Sprintf("%x", v.NGUID)} {
		if same, err := Locate(t.Context(), web, c.Addresses[1:], which); err != nil || same.NQN != v.NQN {
			t.Error(which, same, err)
		}
	}
	_, err = Locate(t.Context(), web, c.Addresses[1:], v.Serial)
	wantError(t, err, "matches several")
	_, err = Locate(t.Context(), Host{NQN: "nqn.other"}, c.Addresses[1:], "db20")
	wantError(t, err, "--nqn nqn.other")
	_, err = Locate(t.Context(), web, c.Addresses[:1], "db20")
	wantError(t, err, "no node answers")
	addVolume(c, 20, "../db")
	_, err = Locate(t.Context(), web, c.Addresses[1:], "e7.20")
	wantError(t, err, "not that of a Clade node")
}

func TestAFailedLoginIsExplained(t *testing.T) {
	state := targettest.New(1, 1<<20, attachment)
	nqn := state.NQN(attachment)
	at := nvmetest.Start(t, state).Addresses[0]
	for text, h := range map[string]Host{
		"rejects this host's key": {web.NQN, nvme.NewKey([32]byte{2})},
		"refuses this host":       {"nqn.other", web.Key},
		"the kernel's error":      web,
	} {
		wantError(t, explain(t.Context(), h, nqn, at, errors.New("the kernel's error")), text)
	}
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestErrorsNeverQuoteAKey(t *testing.T) {
	_, err := ReadKey(web.Key.Reveal())
	wantError(t, err, "not the key itself")
	file := filepath.Join(t.TempDir(), "key")
	put(t, file, web.Key.Reveal()[:40])
	_, err = ReadKey(file)
	wantError(t, err, "damaged")
}

func TestKeyFilesFromOtherSystems(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	line := web.Key.Reveal() + "\r\n"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(line, ""), "\x00") + "\x00"
	for _, text := range []string{"\ufeff" + line, utf16} {
		put(t, file, text)
		if key, err := ReadKey(file); err != nil || key.Reveal() != web.Key.Reveal() {
			t.Errorf("%q: %v", text, err)
		}
	}
	put(t, file, "")
	_, err := ReadKey(file)
	wantError(t, err, "empty")
}

func TestANoticeAffectsOneNodeOfOneCluster(t *testing.T) {
	root := t.TempDir()
	for i, c := range [][3]string{
		{target.NQNPrefix + "aa:1", "64", "live"},
		{target.NQNPrefix + "aa:2", "127", "live"},
		{target.NQNPrefix + "aa:1", "128", "live"},
		{target.NQNPrefix + "aa:3", "65", "connecting"},
		{target.NQNPrefix + "bb:1", "65", "live"},
		{"nqn.2014-08.com.example:ssd", "65", "live"},
	} {
		for k, name := range []string{"subsysnqn", "cntlid", "state"} {
			put(t, fmt.Sprintf("%s/sys/class/nvme/nvme%d/%s", root, i, name), c[k])
		}
	}
	all := controllers(root)
	if got := liveControllers(root, "aa", 1); !slices.Equal(got, []controller{all[0].controller, all[1].controller}) {
		t.Error(got)
	}
	if got := liveControllers(root, target.ClusterOf("nqn.2014-08.com.example:ssd"), 1); got != nil {
		t.Errorf("another vendor's notice affects %v", got)
	}
}

func TestNodeAddresses(t *testing.T) {
	nodes, err := ParseNodes(t.Context(), []string{"192.0.2.1", "192.0.2.1:9", "::1", "[::1]", "[::1]:9"})
	if got := fmt.Sprint(nodes); got != "[192.0.2.1:4420 192.0.2.1:9 [::1]:4420 [::1]:4420 [::1]:9]" {
		t.Error(got, err)
	}
	for _, text := range []string{"", ":4420", "192.0.2.1:0", "192.0.2.1:70000", "https://192.0.2.1"} {
		if _, err := ParseNodes(t.Context(), []string{text}); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
