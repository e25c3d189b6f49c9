package initiator

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"clade/aoe"
)

// Found is a volume that answered a discovery, by one of its paths.
type Found struct {
	Shelf       uint16
	Slot        uint8
	MAC         aoe.MAC
	Interface   int
	BufferCount uint16
	Firmware    uint16
	SectorCount uint8
	Config      []byte // the config string
}

// How long Discover and Scan wait, and how much they keep.
const (
	othersWait = 20 * time.Millisecond  // for further MACs of one volume
	scanQuiet  = 200 * time.Millisecond // after the last new answer
	scanEach   = scanQuiet / 2          // a frame that was lost is made up for before that is over
	maxFound   = 8 * 4096               // of a flood of answers; 4,096 volumes on 8 paths fit
)

// Discover broadcasts a Query Config from a MAC for a shelf and slot (0xFFFF and 0xFF for all), and again after each third of the context's time (one
// second if it has no deadline). It returns the targets that have answered by then, sorted by address; none is no error. For a single shelf and slot
// it returns when its MACs have answered, which they do at once. Scan finds all volumes in a fraction of a second.
func (h *Host) Discover(ctx context.Context, mac aoe.MAC, shelf uint16, slot uint8) ([]Found, error) {
	each := time.Second / 3
	if until, ok := ctx.Deadline(); ok {
		each = max(time.Until(until)/3, time.Millisecond)
	}
	s, err := h.newSurvey(mac, shelf, slot)
	if err != nil {
		return nil, err
	}
	defer s.close()
	one := shelf != aoe.ShelfWildcard && slot != aoe.SlotWildcard
	for round := 0; round < 3; round++ {
		s.ask()
		timer := time.NewTimer(each)
		for waiting := true; waiting; {
			select {
			case <-s.news:
				if one {
					timer.Reset(min(each, othersWait))
				}
			case <-timer.C:
				waiting = false
			case <-ctx.Done():
				waiting = false
			}
		}
		timer.Stop()
		if one && len(s.list()) > 0 || ctx.Err() != nil {
			break
		}
	}
	return s.list(), nil
}

// Scan is like Discover, but quick: it asks every 100 ms and returns 200 ms after the last new answer. Without any answer it continues until the
// context ends, or for a second if that has no deadline.
func (h *Host) Scan(ctx context.Context, mac aoe.MAC, shelf uint16, slot uint8) ([]Found, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	s, err := h.newSurvey(mac, shelf, slot)
	if err != nil {
		return nil, err
	}
	defer s.close()
	s.ask()
	again := time.NewTicker(scanEach)
	defer again.Stop()
	quiet := time.NewTimer(scanQuiet)
	quiet.Stop()
	defer quiet.Stop()
	for {
		select {
		case <-s.news:
			quiet.Reset(scanQuiet)
		case <-again.C:
			s.ask()
		case <-quiet.C:
			return s.list(), nil
		case <-ctx.Done():
			return s.list(), nil
		}
	}
}

// survey collects the answers to a aoe.Broadcast Query Config.
type survey struct {
	host    *Host
	tap     *tap
	request []byte
	news    chan struct{} // has one after a path that was not known

	mu    sync.Mutex
	found map[foundPath]Found
}

// foundPath identifies a Found.
type foundPath struct {
	shelf uint16
	slot  uint8
	mac   aoe.MAC
	iface int
}

func (h *Host) newSurvey(mac aoe.MAC, shelf uint16, slot uint8) (*survey, error) {
	tag := userTag | randomSeed()
	to := aoe.Header{Dst: aoe.Broadcast, Src: mac, Shelf: shelf, Slot: slot}
	binary.BigEndian.PutUint32(to.Tag[:], tag)
	s := &survey{host: h, request: appendDiscover(nil, to), news: make(chan struct{}, 1), found: map[foundPath]Found{}}
	s.tap = &tap{mac: mac, take: func(iface int, frame []byte) {
		f, ok := parseFound(frame, mac, tag)
		f.Interface = iface
		if ok && (shelf == aoe.ShelfWildcard || f.Shelf == shelf) && (slot == aoe.SlotWildcard || f.Slot == slot) {
			s.add(f)
		}
	}}
	if err := h.addTap(s.tap); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *survey) close() { s.host.removeTap(s.tap) }

// ask broadcasts the question on all interfaces.
func (s *survey) ask() {
	for i := range s.host.ports {
		s.host.send([]Frame{{Interface: i, Header: s.request}})
	}
}

func (s *survey) add(f Found) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := foundPath{f.Shelf, f.Slot, f.MAC, f.Interface}
	_, known := s.found[path]
	if known || len(s.found) < maxFound {
		s.found[path] = f
	}
	if known {
		return
	}
	select {
	case s.news <- struct{}{}:
	default:
	}
}

// list returns what was found so far, ordered by address.
func (s *survey) list() []Found {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Collect(maps.Values(s.found))
	slices.SortFunc(all, func(a, b Found) int {
		return cmp.Or(cmp.Compare(a.Shelf, b.Shelf), cmp.Compare(a.Slot, b.Slot), slices.Compare(a.MAC[:], b.MAC[:]), cmp.Compare(a.Interface, b.Interface))
	})
	return all
}

func parseFound(frame []byte, self aoe.MAC, tag uint32) (Found, bool) {
	var r reply
	if !parseReply(frame, self, &r) || r.Command != aoe.CommandConfig || r.Failed || r.tag != tag {
		return Found{}, false
	}
	c, err := ParseConfigReply(r.body)
	if err != nil {
		return Found{}, false
	}
	return Found{Shelf: r.Shelf, Slot: r.Slot, MAC: r.Src, BufferCount: c.BufferCount, Firmware: c.Firmware,
		SectorCount: c.SectorCount, Config: slices.Clone(c.Text)}, true
}

func (h *Host) addTap(t *tap) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.join(t.mac); err != nil {
		return err
	}
	h.change(func(r *routeTable) { r.taps = append(r.taps, t) })
	return nil
}

func (h *Host) removeTap(t *tap) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.change(func(r *routeTable) { r.taps = without(r.taps, t) })
	_ = h.leave(t.mac) // a port that is gone has forgotten the MAC anyhow
}
