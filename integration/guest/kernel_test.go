package guest

import "testing"

func TestAKernelIsPinnedWhileTheMirrorHasIt(t *testing.T) {
	packages := []string{"linux-image-amd64", "linux-image-6.12-amd64", "linux-image-6.1.0-9-amd64",
		"linux-image-6.1.0-60-amd64", "linux-image-6.1.0-59-amd64", "linux-image-6.1.0-61-cloud-amd64",
		"linux-image-6.12.99+deb12-amd64", "linux-image-6.12.130+deb12-amd64", "linux-image-6.12.131+deb12-rt-amd64"}
	for k, want := range map[Kernel]string{
		"6.1.0-59":  "linux-image-6.1.0-59-amd64",
		"6.1.0-8":   "linux-image-6.1.0-60-amd64",
		"6.12.99":   "linux-image-6.12.99+deb12-amd64",
		"6.12.122":  "linux-image-6.12.130+deb12-amd64",
		LinuxNewest: "linux-image-6.12.130+deb12-amd64",
		"5.10.0-1":  "linux-image-6.12.130+deb12-amd64",
	} {
		if got := k.choose(packages); got != want {
			t.Errorf("%s: got %s, want %s", k, got, want)
		}
	}
}
