package membership

import (
	"fmt"
	"slices"

	"clade/aoe"
)

// A shelf has 255 addresses. A cluster gets a further one in three steps: ShelfSeek makes the nodes
// search the SAN for other users of the number, ShelfClaim records that they found none, and
// ShelfReady that the claim is backed up. The leader proposes the last two.

const (
	// firstAutoShelf is the lowest number that PickShelf chooses. `clade init` takes the lowest
	// free number, so a neighbour that is switched off today may have any low one.
	firstAutoShelf = 16384
	// maxRejected is how many failed searches are remembered for those who asked for them.
	maxRejected      = MaxShelves
	maxConflictBytes = 256
)

// Shelves is what a cluster knows about shelves besides the number of its first. A command replaces
// the slices. Feature level 11.
type Shelves struct {
	// Further has the shelves with index 1 and up. It only grows: a volume keeps its address.
	Further      []Shelf `json:"further,omitempty"`
	FirstRetired bool    `json:"first_retired,omitempty"`

	Searches []ShelfSearch `json:"searches,omitempty"`
	Rejected []ShelfSearch `json:"rejected,omitempty"` // the newest last
	Auto     bool          `json:"auto,omitempty"`     // the leader adds a shelf when slots run short

	// Newest is the slot that was assigned last, even if it is free again. It is kept once there
	// are further shelves.
	Newest Slot `json:"newest,omitempty"`
}

// Shelf is a shelf that the cluster has claimed.
type Shelf struct {
	Number  uint16  `json:"number"`
	Prefix  [4]byte `json:"prefix"`  // of its serving MACs
	Claimed uint64  `json:"claimed"` // Raft index of the claim
	Ready   bool    `json:"ready,omitempty"`
	Retired bool    `json:"retired,omitempty"` // it gets no new volumes
}

// ShelfSearch is a search of the SAN for other users of a shelf number.
type ShelfSearch struct {
	Number   uint16 `json:"number"`
	ID       uint64 `json:"id"`                 // Raft index of its ShelfSeek
	Conflict string `json:"conflict,omitempty"` // why it was rejected
}

// Adding reports whether a shelf is being added.
func (x *Shelves) Adding() bool {
	return len(x.Searches) > 0 || slices.ContainsFunc(x.Further, func(f Shelf) bool { return !f.Ready })
}

// Open reports whether the shelf with the given index takes new volumes.
func (x *Shelves) Open(index int) bool {
	if index == 0 {
		return !x.FirstRetired
	}
	return index <= len(x.Further) && x.Further[index-1].Ready && !x.Further[index-1].Retired
}

// change modifies the further shelf with the given number, and reports whether there is one.
func (x *Shelves) change(number uint16, modify func(*Shelf)) bool {
	i := slices.IndexFunc(x.Further, func(f Shelf) bool { return f.Number == number })
	if i >= 0 {
		x.Further = slices.Clone(x.Further)
		modify(&x.Further[i])
	}
	return i >= 0
}

// endSearch removes the search at index i. With a conflict, it is remembered as rejected.
func (x *Shelves) endSearch(i int, conflict string) {
	search := x.Searches[i]
	search.Conflict = conflict
	x.Searches = normalise(slices.Delete(slices.Clone(x.Searches), i, i+1))
	if conflict != "" {
		x.Rejected = append(slices.Clone(x.Rejected[max(0, len(x.Rejected)+1-maxRejected):]), search)
	}
}

// assigned notes that a slot was given to a volume or an export.
func (x *Shelves) assigned(slot Slot) {
	if len(x.Further) > 0 {
		x.Newest = slot
	}
}

// checkNew returns why a shelf number cannot be added.
func (a Addresses) checkNew(number uint16) error {
	if err := aoe.ValidateAddress(number, 0); err != nil {
		return fmt.Errorf("%w: %w", err, ErrInvalid)
	}
	taken := a.Watched()
	if slices.Contains(taken, number) {
		return fmt.Errorf("shelf %d is %w by this cluster", number, ErrExists)
	}
	if len(taken) >= MaxShelves {
		return fmt.Errorf("a cluster has at most %d shelves: %w", MaxShelves, ErrNoSpace)
	}
	for _, other := range taken {
		if a.prefix(other) == a.prefix(number) {
			return fmt.Errorf("the MAC addresses of shelf %d are %w by shelf %d; choose another number",
				number, ErrExists, other)
		}
	}
	return nil
}

// PickShelf turns a random number into a shelf number that is not among taken.
func PickShelf(random uint64, taken []uint16) uint16 {
	first := uint64(firstAutoShelf)
	choices := aoe.ShelfWildcard - first
	for i := random % choices; ; i++ {
		if number := uint16(first + i%choices); !slices.Contains(taken, number) {
			return number
		}
	}
}

// valid reports whether the shelves are a possible state.
func (a Addresses) valid() bool {
	x := a.Shelves
	a.Shelves = Shelves{}
	for i, f := range x.Further {
		if a.checkNew(f.Number) != nil || f.Prefix != a.prefix(f.Number) {
			return false
		}
		a.Shelves.Further = x.Further[:i+1]
	}
	for i, search := range x.Searches {
		if a.checkNew(search.Number) != nil {
			return false
		}
		a.Shelves.Searches = x.Searches[:i+1]
	}
	return len(x.Rejected) <= maxRejected
}

// ShelfSeek begins to add a shelf. It succeeds if that search is already under way.
type ShelfSeek struct {
	Number uint16 `json:"number"`
	// Auto says that the leader proposes it, which it may repeat with other numbers.
	Auto bool `json:"auto,omitempty"`
}

// CommandType returns the tag on the wire.
func (*ShelfSeek) CommandType() string { return "shelf_seek" }

func (*ShelfSeek) needs() Capability { return capShelves }

// Text is the command line.
func (c *ShelfSeek) Text(*State) string { return fmt.Sprintf("shelf add %d", c.Number) }

func (c *ShelfSeek) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	x, same := &s.Shelves, func(search ShelfSearch) bool { return search.Number == c.Number }
	switch {
	case c.Auto && (!x.Auto || x.Adding()):
		return void("shelf %d: %w", c.Number, errStale)
	case slices.ContainsFunc(x.Searches, same):
		return Result{}
	}
	if err := s.Addresses().checkNew(c.Number); err != nil {
		return Result{Err: err}
	}
	x.Searches = append(slices.Clip(x.Searches), ShelfSearch{Number: c.Number, ID: s.Applied})
	x.Rejected = normalise(slices.DeleteFunc(slices.Clone(x.Rejected), same))
	return Result{}
}

// ShelfClaim ends a search. The cluster gets the shelf, unless there is a conflict.
type ShelfClaim struct {
	Search   uint64 `json:"search"`             // ShelfSearch.ID
	Conflict string `json:"conflict,omitempty"` // who else uses the number
}

// CommandType returns the tag on the wire.
func (*ShelfClaim) CommandType() string { return "shelf_claim" }

func (*ShelfClaim) needs() Capability { return capShelves }

func (c *ShelfClaim) apply(s *State, _ Header) Result {
	x := &s.Shelves
	i := slices.IndexFunc(x.Searches, func(search ShelfSearch) bool { return search.ID == c.Search })
	if i < 0 {
		return void("search %d for a shelf: %w", c.Search, errStale)
	}
	if len(c.Conflict) > maxConflictBytes {
		return void("a conflict of %d bytes: %w", len(c.Conflict), ErrInvalid)
	}
	number := x.Searches[i].Number
	x.endSearch(i, c.Conflict)
	if c.Conflict != "" {
		return Result{}
	}
	if len(x.Further) == 0 && len(s.Volumes) > 0 {
		x.Newest = s.Volumes[len(s.Volumes)-1].Slot
	}
	x.Further = append(slices.Clip(x.Further),
		Shelf{Number: number, Prefix: s.Addresses().prefix(number), Claimed: s.Applied})
	return Result{}
}

// ShelfReady opens a shelf to volumes. Its proposer has seen the claim in enough metadata backups:
// otherwise a recovery could forget a shelf that hosts use.
type ShelfReady struct {
	Number uint16 `json:"number"`
}

// CommandType returns the tag on the wire.
func (*ShelfReady) CommandType() string { return "shelf_ready" }

func (*ShelfReady) needs() Capability { return capShelves }

func (c *ShelfReady) apply(s *State, _ Header) Result {
	if !s.Shelves.change(c.Number, func(f *Shelf) { f.Ready = true }) {
		return noShelf(c.Number)
	}
	return Result{}
}

func noShelf(number uint16) Result {
	return void("shelf %d: %w; see clade shelf list", number, ErrNotFound)
}

// ShelfRetire closes a shelf to new volumes, or opens it again. Its volumes stay. It cancels the
// search for a shelf that is not claimed yet.
type ShelfRetire struct {
	Number uint16 `json:"number"`
	Undo   bool   `json:"undo,omitempty"`
}

// CommandType returns the tag on the wire.
func (*ShelfRetire) CommandType() string { return "shelf_retire" }

func (*ShelfRetire) needs() Capability { return capShelves }

// Text is the command line.
func (c *ShelfRetire) Text(*State) string {
	if c.Undo {
		return fmt.Sprintf("shelf add %d", c.Number)
	}
	return fmt.Sprintf("shelf retire %d", c.Number)
}

func (c *ShelfRetire) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	x := &s.Shelves
	search := slices.IndexFunc(x.Searches, func(search ShelfSearch) bool { return search.Number == c.Number })
	switch {
	case c.Number == s.Shelf:
		x.FirstRetired = !c.Undo
	case search >= 0 && !c.Undo:
		x.endSearch(search, "an operator cancelled the search")
	case !x.change(c.Number, func(f *Shelf) { f.Retired = !c.Undo }):
		return noShelf(c.Number)
	}
	return Result{}
}

// SetAutoShelves chooses whether the cluster adds shelves when its slots run short.
type SetAutoShelves struct {
	On bool `json:"on"`
}

// CommandType returns the tag on the wire.
func (*SetAutoShelves) CommandType() string { return "set_auto_shelves" }

func (*SetAutoShelves) needs() Capability { return capShelves }

// Text is the command line.
func (c *SetAutoShelves) Text(*State) string {
	if c.On {
		return "shelf auto on"
	}
	return "shelf auto off"
}

func (c *SetAutoShelves) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	s.Shelves.Auto = c.On
	return Result{}
}
