package aoe

import (
	"bytes"
	"reflect"
	"testing"
)

func TestBeaconShelves(t *testing.T) {
	b, src := NodeBeacon{Cluster: [16]byte{1}, Node: 2, Path: 1, Seq: 9, Shelf: 7}, MAC{2, 1}
	if !bytes.Equal(AppendNodeBeaconShelves(nil, src, b, BeaconShelves{}), AppendNodeBeacon(nil, src, b)) {
		t.Error("the beacon of a cluster with one shelf has changed")
	}
	for _, want := range []BeaconShelves{{}, {Sought: []uint16{0}}, {[]uint16{9, 31207, 65534}, []uint16{3, 4}}} {
		b.Quorum, b.SendsAlerts = !b.Quorum, b.Quorum
		frame := AppendNodeBeaconShelves(nil, src, b, want)
		if got, ok := ParseNodeBeacon(frame); !ok || got != b || !reflect.DeepEqual(ParseBeaconShelves(frame), want) {
			t.Errorf("%v: got %+v with %v", want, got, ParseBeaconShelves(frame))
		}
		for n := range frame {
			if got := ParseBeaconShelves(frame[:n]); len(got.Sought) > 0 && !reflect.DeepEqual(got, want) {
				t.Errorf("%v, cut to %d bytes: %v", want, n, got)
			}
		}
	}
}
