package service

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// Select returns the volumes that the options select, sorted by address. describe returns what
// selection needs of a volume.
func Select[V any](volumes []V, opt api.ListOptions,
	describe func(*V) (name, address string, labels map[string]string)) ([]V, error) {
	opt.Label = splitSelectors(opt.Label, func(key, value string) bool {
		return slices.ContainsFunc(volumes, func(v V) bool {
			_, _, labels := describe(&v)
			return value != "" && labels[key] == value
		})
	})
	if err := checkListOptions(opt); err != nil {
		return nil, err
	}
	out := []V{}
	for i := range volumes {
		name, address, labels := describe(&volumes[i])
		named, _ := path.Match(cmp.Or(opt.Name, "*"), name) // the pattern has been checked
		lacks := func(term string) bool {
			key, value, hasValue := strings.Cut(term, "=")
			return labels[key] == "" || (hasValue && labels[key] != value)
		}
		onPage := opt.After == "" || addressRank(address) > addressRank(opt.After)
		if named && !slices.ContainsFunc(opt.Label, lacks) && onPage {
			out = append(out, volumes[i])
		}
	}
	rank := func(v V) int {
		_, address, _ := describe(&v)
		return addressRank(address)
	}
	slices.SortStableFunc(out, func(a, b V) int { return cmp.Compare(rank(a), rank(b)) })
	return out[:min(len(out), cmp.Or(opt.Limit, len(out)))], nil
}

// splitSelectors turns selectors as kubectl takes them, such as a=b,c==d, into single terms. A
// value may contain any character, so a selector stays whole if exactly that label exists.
func splitSelectors(selectors []string, exists func(key, value string) bool) (terms []string) {
	for _, selector := range selectors {
		if key, value, _ := strings.Cut(selector, "="); exists(key, value) {
			terms = append(terms, selector)
			continue
		}
		for term := range strings.SplitSeq(selector, ",") {
			if key, value, ok := strings.Cut(term, "="); ok {
				term = key + "=" + strings.TrimPrefix(value, "=")
			}
			terms = append(terms, strings.TrimLeft(term, " "))
		}
	}
	return terms
}

// SelectStatus is Select for the volumes of a status.
func SelectStatus(volumes []report.VolumeStatus, opt api.ListOptions) ([]report.VolumeStatus, error) {
	return Select(volumes, opt, func(v *report.VolumeStatus) (string, string, map[string]string) {
		return v.Name, v.Address, v.Labels
	})
}

func checkListOptions(opt api.ListOptions) error {
	_, badPattern := path.Match(opt.Name, "")
	switch {
	case badPattern != nil:
		return invalid("name %.300q: %v", opt.Name, badPattern)
	case opt.After != "" && addressRank(opt.After) < 0:
		return invalid("after %.40q: give an address, such as e7.1", opt.After)
	case opt.Limit < 0:
		return invalid("limit %d: give a positive number", opt.Limit)
	}
	for _, term := range opt.Label {
		key, value, hasValue := strings.Cut(term, "=")
		if (membership.Labels{key: "any"}).Valid() != nil || (hasValue && value == "") {
			return invalid("label %.300q: write KEY=VALUE, or KEY for any value", term)
		}
	}
	return nil
}

// addressRank orders addresses by shelf and slot. It is negative for any other text.
func addressRank(address string) int {
	major, minor, _ := strings.Cut(strings.TrimLeft(address, "eE"), ".")
	shelf, errShelf := strconv.ParseUint(major, 10, 16)
	slot, errSlot := strconv.ParseUint(minor, 10, 8)
	if cmp.Or(errShelf, errSlot) != nil {
		return -1
	}
	return int(shelf<<8 | slot)
}
