package guest

import (
	"time"

	"clade/integration/lab"
)

// The guest fills both volumes with new random data, again and again, and compares every byte
// after each round. Closing a block device empties its page cache.
const (
	startWriters = `
for v in e7.2 e31207.2; do
	: > /tmp/$v.rounds
	(
		while [ ! -e /tmp/stop ]; do
			head -c 1048576 /dev/urandom > /tmp/$v && dd if=/tmp/$v of=/dev/etherd/$v bs=64k conv=fsync &&
				cmp /tmp/$v /dev/etherd/$v && echo >> /tmp/$v.rounds || { touch /tmp/failed; break; }
		done
		touch /tmp/$v.done
	) > /tmp/$v.log 2>&1 &
done
`
	awaitRounds = `
for v in e7.2 e31207.2; do
	want=$(($(wc -l < /tmp/$v.rounds) + 2))
	while [ $(wc -l < /tmp/$v.rounds) -lt $want ] && [ ! -e /tmp/failed ]; do sleep 0.2; done
done
[ ! -e /tmp/failed ] || { tail /tmp/e*.log; false; }
`
	stopWriters = `
touch /tmp/stop
until [ -e /tmp/e7.2.done ] && [ -e /tmp/e31207.2.done ]; do sleep 0.2; done
[ ! -e /tmp/failed ] && cmp /tmp/e7.2 /dev/etherd/e7.2 && cmp /tmp/e31207.2 /dev/etherd/e31207.2
`
)

// twoShelves writes to equal minors on two shelves while the owner of the second dies.
func (w *work) twoShelves() (longestMs float64) {
	w.t.Helper()
	must(w.t, w.m.Pause(w.t.Context(), true))
	w.clade("shelf add 31207") // waits for the end of the search
	must(w.t, w.m.Pause(w.t.Context(), false))
	for _, slot := range []string{"2", "258"} {
		w.clade("volume create --size 1MiB --slot " + slot)
		w.lab.Spec.Slots++ // a healthy lab has that many volumes
	}
	w.healthy()
	for _, address := range []string{"e7.2", "e31207.2"} {
		w.run(w.m, found(address))
	}
	w.run(w.m, startWriters+awaitRounds)
	victim := ""
	must(w.t, lab.Await(within(w.t, 10*time.Minute), w.lab, "an owner", func(s *lab.NodeStatus) bool {
		for _, v := range s.Volumes {
			if v.Address == "e31207.2" {
				victim = v.OwnerName
			}
		}
		return victim != ""
	}))
	w.take()
	must(w.t, w.lab.Do(lab.FaultKillAll, victim))
	w.run(w.m, awaitRounds+stopWriters)
	must(w.t, w.lab.Do(lab.FaultRestart, victim))
	longestMs = w.progress(30)
	w.healthy()
	return longestMs
}
