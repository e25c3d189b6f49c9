package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestCheckLUNsFailsUntilAllSavedLUNsExist(t *testing.T) {
	dir := t.TempDir()
	saved, tpg := filepath.Join(dir, "saveconfig.json"), filepath.Join(dir, "iscsi/iqn.x/tpgt_1")
	link := func(parent string) error {
		at := filepath.Join(tpg, parent)
		return errors.Join(os.MkdirAll(at, 0o700), os.Symlink(dir, filepath.Join(at, "link")))
	}
	expect := func(passes bool, err error) {
		t.Helper()
		out, failure := exec.Command("package/check-luns", saved, dir).CombinedOutput()
		if err != nil || (failure == nil) != passes {
			t.Fatalf("%v, %v: %s", err, failure, out)
		}
	}
	expect(true, nil)
	expect(false, os.WriteFile(saved, []byte(`{"storage_objects": [], "luns": [
		{"storage_object": "/backstores/block/a"}, {"storage_object": "/backstores/block/b"}]}`), 0o600))
	expect(false, errors.Join(link("lun/lun_0"), link("acls/iqn.y/lun_0")))
	expect(true, link("lun/lun_1"))
}
