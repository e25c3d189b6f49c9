package drives

import "testing"

func TestAConnectedVolumeIsNotADrive(t *testing.T) {
	s := fakeSystem(t, map[string]string{
		"sys/block/loop0/loop/backing_file": "/clade-e7.1@4026531840\n", "sys/block/loop0/loop/sizelimit": "1048576\n",
		"sys/block/loop1/loop/backing_file": "/srv/clade-disk.img\n", "sys/block/loop1/loop/sizelimit": "0\n",
	})
	if !s.isVolume("loop0") || s.isVolume("loop1") || s.isVolume("sda") {
		t.Error(s.isVolume("loop0"), s.isVolume("loop1"), s.isVolume("sda"))
	}
}
