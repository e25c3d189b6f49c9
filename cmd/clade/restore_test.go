package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cmd/clade/internal/ctl"
)

var restoreStages = []stage{{at: "n1", prepare: func(s sites) {
	if err := os.CopyFS(s.work+"/old", os.DirFS("../../cluster/backup/testdata")); err != nil {
		s.t.Fatal(err)
	}
	s.expect("n1", "backup repository add old $WORK/old/v1 --key-file $WORK/old/v1.key")
}, actions: []action{
	refused("backup restore db --layout 9+2", ""),
	accepted("backup restore db", ""),
	refused("backup restore db", ""),
	refused("backup restore --group pg@2026-03-01", ""), // db is from another day
	accepted("backup extract db $WORK/db.img", ""),
	refused("backup extract db $WORK/db.img", ""),
	accepted("volume import $WORK/db.img imported", ""),
	refused("volume import $WORK/db.img db", ""),
	refused("backup prune --series 00 --yes", ""),
	accepted("backup prune --series 00 --cluster prod --yes", ""),
}}}

// says runs a command, and checks its output as sites.expect does.
func (n *oneNode) says(command string, texts ...string) {
	n.t.Helper()
	sites{n.script}.expect("n1", command, texts...)
}

func TestASiteIsRestoredIntoAFreshCluster(t *testing.T) {
	t.Parallel()
	old := newOneNode(t)
	repository := old.work + "/nas --key-file " + old.work + "/key"
	db, wal := make([]byte, 8<<20), make([]byte, 4<<20)
	old.says("backup repository add nas " + repository)
	old.says("volume create db --slot 5 --size 8MiB --label kubernetes.claim=data --label kubernetes.namespace=shop")
	old.says("volume create wal --slot 6 --size 4MiB --thin")
	old.says("volume create web --slot 7 --size 1MiB --thin --access nobody")
	old.says("volume limit web --iops 777")
	old.says("group create pg db wal")
	old.change(5, db, 512, 5<<20, false)
	old.says("backup create --group pg")
	old.change(5, db, 8192, 1<<20, true)
	old.change(6, wal, 4096, 9216, false)
	old.says("backup create --group pg")
	old.says("backup create web")
	old.says("backup restore --group pg pg2", "as pg2-wal", "in group pg2")
	old.says("backup restore web", "never overwrites", "[exit 5]")
	old.says("backup restore db 5", `the name "5" would be mistaken`, "[exit 4]")
	old.says("backup prune --idle 0 --yes", "nothing to delete")
	old.says("volume rename web www")
	old.says("backup restore www copy", "was named web", "[exit 6]")
	old.says("site off --yes --force")
	old.says("backup restore db copy", "clade site on", "[exit 4]")
	old.stop("n1")

	old.says("backup list --from "+repository, "group pg", "db, wal", "volume web")
	old.says("backup extract db $WORK/db.img --from " + repository)
	if image, err := os.ReadFile(old.work + "/db.img"); !bytes.Equal(image, db) {
		t.Errorf("the image differs: %v", err)
	}
	old.says("backup extract db $WORK/db.img --from "+repository, "exists", "[exit 5]")
	old.says("backup list --from $WORK/nas --key-file ../../cluster/backup/testdata/v1.key", "wrong key", "[exit 1]")

	n := newOneNode(t)
	n.says("backup restore --all --from "+repository, "as wal", "not confirmed", "[exit 4]")
	n.says("volume create web --slot 20 --size 1MiB")
	n.says("backup restore --all --yes --from "+repository, "as db (e7.5)", "1 of 2", "volume web exists", "[exit 1]")
	n.has(6, wal)
	n.change(5, db, 0, 4096, false)
	n.says("volume delete web --yes")
	n.says("backup restore --all --yes --from "+repository, "skipped db", "as web (e7.7)", "admits no host")
	n.has(5, db)
	n.says("group show pg", "db", "wal")
	n.says("volume show web", "777")
	claims := n.ok(nil, "backup restore --label kubernetes.namespace=shop --yes --claims --from "+repository)
	if !bytes.HasPrefix(claims, []byte("---")) || !bytes.Contains(claims, []byte(`address: "e7.5"`)) {
		t.Errorf("%s", claims)
	}

	n.says("backup repository add nas " + repository)
	n.says("backup list web", "idle")
	n.says("backup prune --idle 0 --yes", "nothing to delete") // they are another cluster's
	n.says("backup verify", "2 backups verified, ok")
}

func TestADamagedGroupStaysClosedUnlessSalvaged(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	image := make([]byte, 1<<20)
	n.says("backup repository add nas $WORK/nas --key-file $WORK/key")
	n.says("volume create db --slot 1 --size 1MiB --thin")
	n.says("volume create wal --slot 2 --size 1MiB --thin")
	n.says("group create pg db wal")
	n.change(2, image, 4096, 8192, false)
	n.says("backup create --group pg")
	parts, _ := filepath.Glob(n.work + "/nas/*/*/part-*")
	n.change(2, image, 65536, 1<<20, false)
	n.says("backup create --group pg")
	stored, _ := os.ReadFile(parts[0])
	stored[2000] ^= 1
	if err := os.WriteFile(parts[0], stored, 0o600); err != nil {
		t.Fatal(err)
	}

	n.says("backup extract wal $WORK/wal.img", "is damaged", "--salvage", "[exit 1]")
	n.says("backup list", "failed verification")
	n.says("backup schedule", "DAMAGED")
	if left, _ := filepath.Glob(n.work + "/wal.img*"); len(left) > 0 {
		t.Error(left)
	}
	n.says("backup restore --group pg new", "closed to hosts", "is damaged", "[exit 1]")
	if shown := n.ok(nil, "snapshot receive new-db --where --json"); strings.Contains(string(shown), `"id": ""`) {
		t.Errorf("the intact member was opened: %s", shown)
	}
	n.says("backup restore --group pg new --salvage", "as new-wal (e7.4)", "offset 4096, 4096 bytes", "[exit 1]")
	salvaged := bytes.Clone(image)
	clear(salvaged[4096:8192])
	n.has(4, salvaged)

	n.says("backup verify pg", "2 damaged", "a new backup is requested", "[exit 1]")
	n.says("backup create --group pg")
	n.says("backup restore wal repaired", "e7.5")
	n.has(5, image)
	n.says("backup list", "failed verification")

	n.says("backup schedule --group pg --off")
	n.says("backup prune --yes", "nothing to delete")
	n.says("backup prune --idle 0 --yes", "wal, which still exists", "deleted the backups of group pg")
	n.says("backup list", "has no backups")
}

func TestAnEmptyVolumeReceivesAStreamAfterItsBackup(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	image := make([]byte, 1<<20)
	running("n1", addNAS, "volume create db --size 1MiB --thin", "volume create copy --size 1MiB --thin",
		"backup create copy")(sites{n.script})
	n.change(1, image, 4096, 65536, false)
	n.says("snapshot create db first")
	n.ok(n.ok(nil, "snapshot send db@first"), "snapshot receive copy")
	n.says("backup create copy", "incremental")
	n.says("backup restore e7.2 again", "e7.3")
	n.has(3, image)
	n.says("backup delete e7.2 --all --yes", "volume copy (2)")
}

func TestARestoreChecksTheSpaceForAllItsVolumesFirst(t *testing.T) {
	t.Parallel()
	old := newOneNode(t)
	running("n1", addNAS, "volume create a --size 8MiB", "volume create b --size 8MiB",
		"group create g a b")(sites{old.script})
	old.change(1, make([]byte, 8<<20), 0, 8<<20, false)
	old.change(2, make([]byte, 8<<20), 0, 8<<20, false)
	old.says("backup create --group g")
	from := " --from " + old.work + "/nas --key-file " + old.work + "/nas.key"

	n := newOneNode(t)
	s := sites{n.script}
	c, err := ctl.Connect(n.work+"/n1", nil, "")
	s.check(err)
	space, err := c.Capacity(t.Context())
	s.check(err)
	n.says(fmt.Sprintf("volume create filler --size %dMiB", space.NewVolume.FreeBytes>>20-14))
	n.says("backup restore --group g --dry-run"+from, "not enough space for b", "[exit")
	n.says("backup restore --group g"+from, "not enough space for b", "[exit")
	n.says("backup restore b"+from, "as b")
	n.says("volume show a", "[exit")
}
