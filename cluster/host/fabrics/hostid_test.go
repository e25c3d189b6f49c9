package fabrics

import (
	"testing"
	"uuid"
)

// The example is from appendix A.4 of RFC 9562.
func TestDerivedHostIDsFollowTheStandard(t *testing.T) {
	dns := uuid.MustParse("6ba7b810-9dad-11d1-80b4-00c04fd430c8")
	if got := nameBasedID(dns, "www.example.com").String(); got != "2ed6657d-e927-568b-95e1-2665a8aea6a2" {
		t.Errorf("the ID is %s", got)
	}
}
