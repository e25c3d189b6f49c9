package volref

import "testing"

func TestAddressesAreReadInEverySpelling(t *testing.T) {
	for text, want := range map[string]Address{
		"e7.1":             {7, 1},
		"E07.001":          {7, 1},
		"/dev/etherd/e7.1": {7, 1},
		"e0.0":             {},
		"e65534.254":       {65534, 254},
	} {
		if got, err := ParseAddress(text); err != nil || got != want {
			t.Errorf("%s is read as %v: %v", text, got, err)
		}
	}
}

func TestWhatIsNoAddress(t *testing.T) {
	for name, text := range map[string]string{
		"no prefix":                      "7.1",
		"no slot":                        "e7",
		"a shelf that is no number":      "ex.1",
		"a partition":                    "e7.1p1",
		"the wildcard shelf":             "e65535.1",
		"the wildcard slot":              "e7.255",
		"a shelf that initiators refuse": "e4095.1",
	} {
		if got, err := ParseAddress(text); err == nil {
			t.Errorf("%s: %s is read as %v", name, text, got)
		}
	}
	for _, negative := range [][2]int{{-2, 1}, {7, -2}} {
		if got, err := CheckAddress(negative[0], negative[1]); err == nil {
			t.Errorf("%d wraps around to %v", negative, got)
		}
	}
}
