package initiator

import "testing"

func TestASurveyKeepsAllPathsOfAFullCluster(t *testing.T) {
	const volumes, paths = 4096, 2
	s := &survey{found: map[foundPath]Found{}}
	for range 2 { // the question is repeated
		for i := range volumes * paths {
			s.add(Found{Shelf: uint16(i / paths), Interface: i % paths})
		}
	}
	if got := len(s.list()); got != volumes*paths {
		t.Errorf("%d of %d paths were kept", got, volumes*paths)
	}
}
