//go:build mutation

package nvmetcp

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"HEADER_DIGEST": "TestADamagedPDUNeverReachesADisk",
		"DATA_DIGEST":   "TestADamagedPDUNeverReachesADisk",
		"N1_INLINE":     "TestTimeInTheSocketCounts",
		"N1_RETURNED":   "TestTimeInTheSocketCounts",
		"N7":            "TestUnreadAnswersAreBounded",
		"N11_BUFFERS":   "TestInputIsBoundedWhileTheTargetIsBusy",

		"BORROWED_WRITER":  "TestBorrowedDataIsNotUsedAfterItsTurn/goroutines",
		"BORROWED_DIGEST":  "TestBorrowedDataIsNotUsedAfterItsTurn/digests",
		"BORROWED_RELEASE": "TestBorrowedDataIsNotUsedAfterItsTurn/full_socket",
	})
}
