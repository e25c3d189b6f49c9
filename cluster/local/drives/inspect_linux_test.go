package drives

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHungDriveHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x inspector
		var reads atomic.Int32
		back := make(chan struct{})
		scan := func() (hung, blank Disk, took time.Duration) {
			all, began := []Disk{{Name: "sda"}, {Name: "sdb"}}, time.Now()
			x.run(all, began.Add(listPatience), func(d Disk) string {
				if d.Name == "sda" {
					reads.Add(1)
					<-back
				}
				return ""
			})
			return all[0], all[1], time.Since(began)
		}
		for _, wait := range []time.Duration{listPatience, 0} { // the second scan knows that it hangs
			hung, blank, took := scan()
			if !hung.Silent || hung.Why == "" || blank.Silent || blank.Why != "" || took != wait || reads.Load() != 1 {
				t.Errorf("after %v and %d reads: %+v, %+v", took, reads.Load(), hung, blank)
			}
		}
		close(back)
		synctest.Wait()
		if d, _, _ := scan(); d.Silent || d.Why != "" {
			t.Errorf("the drive answers again, but is listed as %+v", d)
		}
	})
}
