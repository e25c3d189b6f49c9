package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Finding is what people are told: one cause with its effects, or problems of one kind that need
// the same action. What, Do, AgeNs and Urgent cover all of them.
type Finding struct {
	Problem
	Keys []string `json:"keys"` // of all problems that it stands for
	// What follows from it. Do is there only if there is more to do than about the cause.
	Effects []Problem `json:"effects,omitempty"`
}

// Findings sums up problems: effects are listed with their cause, and problems of one kind in one
// entry, in the place of the first. Urgent ones come first. Some details are not part of a
// problem's JSON, so clients should prefer the findings that the node reports.
func Findings(problems []Problem) []Finding {
	out := []Finding{}
	cause := Roots(problems)
	roots := slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return cause[p.Key] != p.Key })
	groups := groupAlike(roots)
	at := map[string]int{} // in groups, by the key of a cause
	for i, g := range groups {
		for _, p := range g {
			at[p.Key] = i
		}
	}
	effects := make([][]Problem, len(groups))
	for _, p := range problems {
		if c := cause[p.Key]; c != p.Key {
			p.Do = p.fallback
			effects[at[c]] = append(effects[at[c]], p)
		}
	}
	for i, g := range groups {
		f := Finding{Problem: merge(g)}
		for _, p := range slices.Concat(g, effects[i]) {
			f.Keys = append(f.Keys, p.Key)
			f.Urgent = f.Urgent || p.Urgent
		}
		effects[i] = slices.DeleteFunc(effects[i], func(p Problem) bool {
			return p.Unlisted || strings.HasPrefix(p.Key, localDisk)
		})
		for _, alike := range groupAlike(effects[i]) {
			f.Effects = append(f.Effects, merge(alike))
		}
		WorstFirst(f.Effects)
		out = append(out, f)
	}
	slices.SortStableFunc(out, func(a, b Finding) int { return worse(&a.Problem, &b.Problem) })
	return out
}

// Text describes the finding in one sentence each: what is wrong, and what to do.
func (f *Finding) Text() (what, do string) {
	what, do = f.What, f.Do
	for _, e := range f.Effects {
		what += "; so " + e.What
		if e.Do != "" {
			do += "; " + e.Do
		}
	}
	return what, do
}

// Roots maps each problem's key to that of its root cause, following causes transitively. If none
// in the list does, the problem is its own root.
func Roots(problems []Problem) map[string]string {
	cause := make(map[string]string, len(problems))
	for _, p := range problems {
		cause[p.Key] = p.Cause
	}
	out := make(map[string]string, len(problems))
	for key := range cause {
		root, steps := key, 0
		for cause[root] != "" && steps <= len(cause) {
			if _, there := cause[cause[root]]; !there {
				break
			}
			root, steps = cause[root], steps+1
		}
		out[key] = root
		if steps > len(cause) { // a cycle explains nothing
			out[key] = key
		}
	}
	return out
}

// groupAlike groups the problems that are of one kind and need the same action. The groups are in
// the order of their first members.
func groupAlike(problems []Problem) (groups [][]Problem) {
	index := map[string]int{} // in groups, by kind and advice
	for _, p := range problems {
		key := p.Kind + "\x00" + strings.Join(around(&p), "\x00")
		i, known := index[key]
		if !known || p.Kind == "" {
			i = len(groups)
			index[key], groups = i, append(groups, nil)
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}

// around splits a problem's advice at each occurrence of its subject's name. Part of a longer word
// does not count as the name.
func around(p *Problem) (parts []string) {
	part := func(r byte) bool {
		return (r >= '0' && r <= '9') || (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || r >= 0x80
	}
	from := 0
	for at := 0; p.Of != ""; at++ {
		i := strings.Index(p.Do[at:], p.Of)
		if i < 0 {
			break
		}
		at += i
		if end := at + len(p.Of); (at == 0 || !part(p.Do[at-1])) && (end == len(p.Do) || !part(p.Do[end])) {
			parts = append(parts, p.Do[from:at])
			from, at = end, end-1
		}
	}
	return append(parts, p.Do[from:])
}

// merge makes one problem of those that are alike.
func merge(all []Problem) Problem {
	out := all[0]
	names := map[string]string{} // by subject
	var subjects []string
	for _, p := range all {
		if _, listed := names[p.Of]; !listed {
			subjects = append(subjects, p.Of)
		}
		out.AgeNs, names[p.Of] = max(out.AgeNs, p.AgeNs), p.Name
	}
	if len(all) < 2 {
		return out
	}
	out.What = fmt.Sprintf("%d %s: %s", len(names), out.Kind, listVolumes(subjects, names)) + slowestReplay(all)
	out.headline = ""
	if len(around(&out)) > 1 {
		out.Do = "for each, as for " + out.Of + ": " + out.Do
	}
	return out
}

// rangesMax is how many volumes or ranges of them a line names.
const rangesMax = 6

// ranges names volumes, those with neighbouring slots together: "e7.1 to e7.41, e7.50".
func ranges(addresses []string) string {
	var parts []string
	for i := 0; i < len(addresses); {
		k := i + 1
		for k < len(addresses) && follows(addresses[k-1], addresses[k]) {
			k++
		}
		switch {
		case len(parts) == rangesMax:
			return strings.Join(parts, ", ") + fmt.Sprintf(" and %d more", len(addresses)-i)
		case k-i > 2:
			parts = append(parts, addresses[i]+" to "+addresses[k-1])
		default:
			k = i + 1
			parts = append(parts, addresses[i])
		}
		i = k
	}
	return strings.Join(parts, ", ")
}

// bySlot sorts addresses by shelf and minor.
func bySlot(a, b string) int {
	shelfA, _, _ := strings.Cut(a, ".")
	shelfB, _, _ := strings.Cut(b, ".")
	numeric := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
	return cmp.Or(numeric(shelfA, shelfB), numeric(a, b))
}

// follows reports whether b is the address of the slot after a's.
func follows(a, b string) bool {
	var shelf, slot, shelf2, slot2 int
	_, err1 := fmt.Sscanf(a, "e%d.%d", &shelf, &slot)
	_, err2 := fmt.Sscanf(b, "e%d.%d", &shelf2, &slot2)
	return err1 == nil && err2 == nil && shelf == shelf2 && slot+1 == slot2
}
