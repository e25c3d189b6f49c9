package sim

import (
	"fmt"
	"strings"

	"clade/aoe/initiator/load/register"
)

// linearize reports why no order of the operations explains what was read, or "" when one does. A register starts as initial.
func linearize(initial uint64, ops []register.Op) string {
	v := register.Check(initial, ops)
	if v == nil {
		return ""
	}
	var b strings.Builder
	if v.Undecided {
		b.WriteString("unknown: too many possible states; open at once:")
	} else {
		fmt.Fprintf(&b, "no order explains %s\n    possible values before it: %s (initially %s)\n    history around it:", opName(&v.Op), valueNames(v.Possible), valueName(initial))
	}
	for i := range v.Near {
		fmt.Fprintf(&b, "\n      %s", opName(&v.Near[i]))
	}
	return b.String()
}

func opName(o *register.Op) string {
	kind := "read "
	if o.Write {
		kind = "write"
	}
	opt := ""
	if o.Optional {
		opt = " (optional copy)"
	}
	end := fmt.Sprintf("%.6f", float64(o.End)/1e9)
	if o.End >= forever {
		end = "open"
	}
	return fmt.Sprintf("%s %s in [%.6f, %s]%s %s", kind, valueName(o.Value), float64(o.Start)/1e9, end, opt, o.Label)
}

// forever ends what never ended.
const forever = register.Forever

// A value names the write that made it: initiator, its write number. Zero is a sector never written.
func valueName(v uint64) string {
	switch {
	case v == 0:
		return "zeros"
	case v == valueTorn:
		return "TORN"
	}
	return fmt.Sprintf("i%d#%d", v>>48, v&(inheritable-1))
}

func valueNames(vs []uint64) string {
	var s []string
	for _, v := range vs {
		s = append(s, valueName(v))
	}
	return strings.Join(s, ", ")
}
