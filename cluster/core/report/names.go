package report

import (
	"slices"
	"strings"
)

// Title names a volume in messages, as in "e7.1 (db)": hosts know the address, people the name.
func (v *VolumeStatus) Title() string { return v.Address + " (" + v.Name + ")" }

// namesByAddress maps the addresses of volumes to their names.
func namesByAddress(volumes []VolumeStatus) map[string]string {
	names := make(map[string]string, len(volumes))
	for i := range volumes {
		names[volumes[i].Address] = volumes[i].Name
	}
	return names
}

// nameSubjects adds the name to each problem about a volume, so that Findings can list it.
func (s *Status) nameSubjects() {
	if len(s.Problems) == 0 {
		return
	}
	names := namesByAddress(s.Volumes)
	for i := range s.Problems {
		s.Problems[i].Name = names[s.Problems[i].Of]
	}
}

// volumeNamesMax is how many names follow a list of addresses. Names can be long, unlike ranges.
const volumeNamesMax = 4

// listVolumes names volumes in the order of their addresses, as in "e7.1 to e7.3 (db, web, mail)".
// Subjects without a name, such as nodes, are only listed.
func listVolumes(addresses []string, names map[string]string) string {
	addresses = slices.SortedFunc(slices.Values(addresses), bySlot)
	var first []string
	for _, address := range addresses[:min(len(addresses), volumeNamesMax)] {
		if names[address] == "" {
			return ranges(addresses)
		}
		first = append(first, names[address])
	}
	if len(addresses) > volumeNamesMax {
		first = append(first, "...")
	}
	return ranges(addresses) + " (" + strings.Join(first, ", ") + ")"
}
