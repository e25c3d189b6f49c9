package nvme

import "testing"

// The offsets and values are from the NVMe specifications.
func TestHostsAreOfferedOnlyWhatAVolumeSupports(t *testing.T) {
	const cntrltype, oncs, dmrl = 111, 520, 3
	for name, c := range map[string]struct {
		data   []byte
		offset int
		want   byte
	}{
		"an I/O controller":           {Controller{}.Data(), cntrltype, 1},
		"a discovery controller":      {Controller{Subsystem: DiscoveryNQN}.Data(), cntrltype, 2},
		"only Write Zeroes":           {Controller{}.Data(), oncs, 0x08},
		"Dataset Management":          {Controller{Discard: true}.Data(), oncs, 0x0C},
		"reservations":                {Controller{Reservations: true}.Data(), oncs, 0x28},
		"no discard limits":           {Controller{}.Limits(), dmrl, 0},
		"one range in each discard":   {Controller{Discard: true}.Limits(), dmrl, 1},
		"a list with the namespace":   {NamespaceList(true), 0, 1},
		"a list without a namespace":  {NamespaceList(false), 0, 0},
		"an atomic unit of 8 sectors": {Namespace{Physical4K: true}.Data(), 36, 7},
	} {
		if got := c.data[c.offset]; got != c.want {
			t.Errorf("%s: byte %d is %#x, want %#x", name, c.offset, got, c.want)
		}
	}
}

func TestAHostReadsEachPropertyOfANamespace(t *testing.T) {
	for _, want := range []Namespace{{Blocks: 9, UsedBlocks: 8}, {Discard: true}, {Physical4K: true},
		{Reservations: true}} {
		got, err := ParseNamespace(want.Data())
		same(t, err, nil)
		same(t, got, want)
	}
}
