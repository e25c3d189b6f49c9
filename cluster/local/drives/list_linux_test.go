package drives

import "testing"

func TestAConnectedVolumeIsNotADrive(t *testing.T) {
	s := fakeSystem(t, map[string]string{
		"sys/block/loop0/loop/backing_file": "/clade-e7.1@4026531840\n", "sys/block/loop0/loop/sizelimit": "1048576\n",
		"sys/block/loop1/loop/backing_file": "/srv/clade-disk.img\n", "sys/block/loop1/loop/sizelimit": "0\n",
		"sys/block/nvme0n1/device/subsysnqn": "nqn.2014.08.org.nvmexpress:144d\n",
		"sys/block/nvme1n1/device/subsysnqn": "nqn.2026-01.clade:01:1\n",
	})
	if s.isVolume("nvme0n1") || !s.isVolume("nvme1n1") {
		t.Error(s.isVolume("nvme0n1"), s.isVolume("nvme1n1"))
	}
	if !s.isVolume("loop0") || s.isVolume("loop1") || s.isVolume("sda") {
		t.Error(s.isVolume("loop0"), s.isVolume("loop1"), s.isVolume("sda"))
	}
}
