// Package volref decides which volume a word means, for the commands and for the admin API.
//
// A caller states the Forms that it accepts. If a word fits several volumes, the first of these
// readings wins, and two volumes on the same line make the word ambiguous:
//
//  1. an id, or a name such as E7.1, which releases accepted before they read it as an address
//  2. an address
//  3. a name or a slot
//  4. a serial number
//
// Early releases also allowed names such as e7.1. Such a word is not read as a name even if no
// volume has the address, so that a repeated deletion cannot hit a second volume.
package volref

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"clade/membership"
	"clade/raid"
)

// Forms is a set of ways to name a volume.
type Forms uint8

// The forms.
const (
	ByName    Forms = 1 << iota // db
	ByID                        // id:12
	ByAddress                   // e7.1 or E7.1
	ByDevice                    // whatever else ParseAddress reads: /dev/etherd/e7.1, e07.01
	BySlot                      // 1
	BySerial

	// lenient adds 7.1 as an address, 01 as a slot, and e7.1 as a name. All three rank as names do.
	lenient
)

// What the interfaces accept. Adding a form to one of them can change what a released word means.
const (
	Commands     = ByName | ByAddress | ByDevice | BySlot
	VolumeRoutes = ByName | ByAddress | ByID
	AllForms     = Commands | ByID | BySerial | lenient // the backup routes, and filters
)

// Volume holds the properties by which a volume can be named.
type Volume struct {
	ID           raid.VolumeID
	Name, Serial string
	Slot         membership.Slot
	Address      Address
}

// key is one property of a volume.
type key struct {
	form   Forms
	number int64
	text   string
}

func (a Address) key() key { return key{form: ByAddress, number: int64(a.Shelf)<<8 | int64(a.Slot)} }

func (v Volume) keys() [5]key {
	return [...]key{{form: ByID, number: int64(v.ID)}, {form: BySlot, number: int64(v.Slot)}, v.Address.key(),
		{form: ByName, text: v.Name}, {form: BySerial, text: v.Serial}}
}

// The ranks are the lines of the list in the package comment.
const (
	rankID = iota
	rankAddress
	rankName
	rankSerial
	ranks
)

// Ref holds the possible readings of a word.
type Ref struct{ byRank [ranks][]key }

// Parse reads a word in the given forms. A malformed word matches no volume.
func Parse(word string, forms Forms) (r Ref) {
	read := func(needs Forms, rank int, k key) {
		if forms&needs != 0 {
			r.byRank[rank] = append(r.byRank[rank], k)
		}
	}
	if digits, ok := strings.CutPrefix(word, "id:"); ok {
		if id, err := strconv.ParseInt(digits, 10, 64); err == nil {
			read(ByID, rankID, key{form: ByID, number: id})
		}
	}
	at, notAddress := ParseAddress(word)
	switch name := (key{form: ByName, text: word}); {
	case notAddress != nil:
		read(ByName, rankName, name)
	case word[0] == 'E':
		read(ByName, rankID, name)
	default:
		read(lenient, rankName, name)
	}
	if strings.EqualFold(word, at.String()) {
		read(ByAddress, rankAddress, at.key())
	} else if notAddress == nil {
		read(ByDevice, rankAddress, at.key())
	} else if bare, err := ParseAddress("e" + word); err == nil {
		read(lenient, rankName, bare.key())
	}
	if slot, err := strconv.ParseInt(word, 10, 64); word == strconv.FormatInt(slot, 10) {
		read(BySlot, rankName, key{form: BySlot, number: slot})
	} else if err == nil {
		read(lenient, rankName, key{form: BySlot, number: slot})
	}
	read(BySerial, rankSerial, key{form: BySerial, text: word})
	return r
}

// Find returns the volume that a word means, or several if the word is ambiguous.
func Find[T any](r Ref, volumes iter.Seq2[T, Volume]) (found []T) {
	for _, readings := range r.byRank {
		if len(readings) == 0 || len(found) > 0 {
			continue
		}
		for item, v := range volumes {
			keys := v.keys()
			if slices.ContainsFunc(keys[:], func(k key) bool { return slices.Contains(readings, k) }) {
				found = append(found, item)
			}
		}
	}
	return found
}

// Candidates returns the volumes that fit any reading of any of the words. Find gives the same
// result among these as among all volumes, so a node needs to report no others.
func Candidates[T any](words []string, volumes iter.Seq2[T, Volume]) (found []T) {
	wanted := map[key]bool{}
	for _, word := range words {
		for _, readings := range Parse(word, AllForms).byRank {
			for _, k := range readings {
				wanted[k] = true
			}
		}
	}
	for item, v := range volumes {
		keys := v.keys()
		if slices.ContainsFunc(keys[:], func(k key) bool { return wanted[k] }) {
			found = append(found, item)
		}
	}
	return found
}

// InState lists the volumes of the cluster metadata for Find and Candidates, sorted by id.
func InState(s *membership.State) iter.Seq2[*membership.Volume, Volume] {
	return func(yield func(*membership.Volume, Volume) bool) {
		addresses := s.Addresses()
		for _, v := range s.Volumes {
			at := Address{Shelf: addresses.Shelf(v.Slot), Slot: v.Slot.Minor()}
			if !yield(v, Volume{ID: v.ID(), Name: v.Name, Serial: v.Identity.Serial, Slot: v.Slot, Address: at}) {
				return
			}
		}
	}
}
