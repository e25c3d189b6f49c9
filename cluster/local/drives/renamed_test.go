package drives

import (
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/nvme/target"
)

func TestWhereARenamedDeviceIsSought(t *testing.T) {
	files := map[string]string{
		"sys/block/sda/sda1/partition":       "1\n",
		"sys/block/sdb/holders/md0":          "",
		"sys/block/md0/slaves/sdb":           "-> ../../sdb",
		"sys/block/nvme0n1/device/subsysnqn": target.NQNPrefix + "db",
		"sys/block/dm-0/slaves/nvme0n1":      "-> ../../nvme0n1",
		"srv/backup":                         "",
		"srv/link":                           "-> backup",
	}
	for _, dir := range strings.Fields("sda sda/sda1 sdb sdc md0 nvme0n1 dm-0 nbd0 etherd!e1.1") {
		files["sys/class/block/"+filepath.Base(dir)] = "-> ../../block/" + dir
		files["sys/block/"+dir+"/ro"] = "0\n"
	}
	files["sys/block/sdc/ro"] = "1\n"
	s := fakeSystem(t, files)
	for path, want := range map[string]string{
		"/dev/sdx":           "/dev/sda /dev/sda1",
		"/dev/md127":         "/dev/md0",
		"/dev/mapper/mpatha": "/dev/md0",
		"/srv/disk":          "/srv/link",
	} {
		if got := strings.Join(s.OtherNames(path), " "); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}
