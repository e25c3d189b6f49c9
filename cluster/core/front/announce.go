package front

import "clade/aoe"

// announced is how a volume's serving MACs are made known on the SAN.
type announced struct {
	activeNs   int64 // when the volume was first served, or when announcing began again; 0: it is not served yet
	times      int   // since then
	nextNs     int64 // 0: there is nothing to announce
	repeatedNs int64 // when another node was last seen to send from our MAC
	wantedNs   int64 // when a host last addressed the volume or was detached, or it moved: see silent
}

// announceAfter are the times of the first announcements after a takeover; then there is one every
// announceEveryNs (B: L3).
var announceAfter = [...]int64{0, 50 * ms, 200 * ms, second}

const (
	announceEveryNs = 5 * second
	// Further shelves have thousands of MACs. This is still far below a switch's usual aging time.
	announceFurtherEveryNs = 30 * second
)

// announceBurstMax is how many frames of announcements are sent on a path at a time: more would
// overflow the network card's queue, and answers behind them would be lost. Other volumes follow a
// moment later.
const announceBurstMax = 128

// announceRepeatNs limits how often the sight of our own MAC triggers an announcement: a network
// that reflects frames would turn each announcement into the next one.
const announceRepeatNs = 20 * ms

// Active says that the volume's owner has ended its takeover.
func (v *Volume) Active(nowNs int64) {
	v.announcements.activeNs = nowNs
	v.announcements.breakSilence(&v.Conf.Access, nowNs)
	v.startAnnouncing(nowNs)
}

// AnnouncedSinceNs returns when the volume's MACs last had to be made known: after a takeover, or
// when a lease or a carrier returned.
func (v *Volume) AnnouncedSinceNs() int64 { return v.announcements.activeNs }

// PathBack announces all volumes again: announcements have not reached a path that had no carrier,
// so its switches may still send to a previous owner (B: L3).
func (fr *Front) PathBack() {
	for _, v := range fr.vols {
		v.announcements.breakSilence(&v.Conf.Access, fr.now)
		v.startAnnouncing(fr.now)
	}
}

func (v *Volume) startAnnouncing(nowNs int64) {
	if v.announcements.activeNs == 0 {
		return
	}
	v.WakeSoon()
	v.announcements.activeNs, v.announcements.times, v.announcements.nextNs = nowNs, 0, nowNs
}

// announce sends the broadcasts from which switches learn where the serving MACs are. The serving
// rule applies to them too.
func (fr *Front) announce() {
	frames := 0
	for v := range fr.Schedule.targets() {
		t := &v.announcements
		if v.Owner == nil || t.nextNs == 0 || fr.now < t.nextNs || !v.Serving() {
			continue
		}
		if v.silent(&fr.Known.Addresses, &fr.Clients, fr.now) {
			// It looks again later, because other nodes may report a host.
			t.times, t.nextNs = len(announceAfter), fr.now+announceFurtherEveryNs
			continue
		}
		if frames >= announceBurstMax {
			t.nextNs = fr.now + ms
			continue
		}
		frames += v.Conf.Identity.MACsPerPath() + max(len(v.target.Control.Mask), len(v.access.macs))
		fr.Announce(v)
		if !fr.settled(v) {
			t.nextNs = fr.now + 10*ms // so far only switches have been told
			continue
		}
		t.times++
		switch {
		case t.times < len(announceAfter):
			t.nextNs = t.activeNs + announceAfter[t.times]
		case v.Conf.Slot.ShelfIndex() > 0:
			t.nextNs = fr.now + announceFurtherEveryNs
		default:
			t.nextNs = fr.now + announceEveryNs
		}
	}
}

// Announce announces a volume's MACs on every path. If it has a mask or attached hosts, the other
// hosts must not even see it: the allowed ones get an announcement from its first MAC, and switches
// learn all MACs from node beacons. Announcing each MAC to each host would be thousands of frames
// in one burst. An announcement shows the config string, so switches get node beacons alone until
// that may be shown.
func (fr *Front) Announce(v *Volume) {
	if v.silent(&fr.Known.Addresses, &fr.Clients, fr.now) {
		return
	}
	settled := fr.settled(v)
	audience, all := v.audience()
	for p, macs := range v.macs {
		say := func(f []byte) {
			fr.tx.stage(answer{v: v, frame: TxFrame{Path: p, Header: f}})
		}
		for _, self := range macs {
			if !all || !settled {
				b := fr.Known.Beacon
				b.Path = uint8(p)
				say(aoe.AppendNodeBeacon(nil, self, b))
			} else {
				say(announcement(v, self, aoe.Broadcast))
			}
		}
		if settled {
			for _, dst := range audience {
				say(announcement(v, macs[0], dst))
			}
		}
	}
}

// AnnounceSoon is Announce for all volumes simultaneously. Those of further shelves, which may be
// thousands, take turns.
func AnnounceSoon(fr *Front, v *Volume) {
	if v.Conf.Slot.ShelfIndex() == 0 {
		fr.Announce(v)
	} else if v.announcements.nextNs != 0 {
		v.WakeSoon()
		v.announcements.nextNs = fr.now
	}
}

// announcement returns an unsolicited frame that names a volume. Its tag makes sure that it does
// not answer a request that is yet to be sent.
func announcement(v *Volume, self, dst aoe.MAC) []byte {
	f := aoe.AppendBeacon(nil, self, dst, &v.target.Identity, &v.target.Control)
	return f
}

// ownMACSeen repeats the announcement immediately when another node sends from a serving MAC of
// ours: one late frame of a previous owner makes switches send our frames there (B: L3).
func (fr *Front) ownMACSeen(f *SANFrame) {
	if len(f.Data) < aoe.EthernetBytes {
		return
	}
	fr.AnnounceMAC(f.Path, aoe.MAC(f.Data[6:12]))
}

// AnnounceMAC announces the volume that this node serves at a MAC, unless it has just done so.
func (fr *Front) AnnounceMAC(path int, mac aoe.MAC) {
	v := fr.servedAt(path, mac)
	if v != nil && fr.now-v.announcements.repeatedNs >= announceRepeatNs {
		v.announcements.repeatedNs = fr.now
		fr.Announce(v)
	}
}

// receive joins or leaves the volume's serving MACs on every path.
func (v *Volume) receive(w *Wants, join bool) {
	if v.joined == join {
		return
	}
	v.joined = join
	for p, macs := range v.macs {
		for _, m := range macs {
			w.Links = append(w.Links, LinkChange{Path: p, MAC: m, Join: join})
		}
	}
}

// SetSectorCount takes the largest request that volumes advertise. Hosts learn a new size from the
// announcements.
func (fr *Front) SetSectorCount(sectors uint8) {
	if fr.Known.SectorCount == sectors {
		return
	}
	fr.Known.SectorCount = sectors
	for _, v := range fr.vols {
		v.target.Identity.SectorCount = sectors
		v.startAnnouncing(fr.now)
	}
}
