package report

import "clade/raid"

// diskPlaces labels each disk with the path that it has now, or had when its node was last heard:
// operators pull disks out by that. A disk that is missing may have had a name that another one has
// now.
func (w *View) diskPlaces(out *Status) {
	for i := range out.Disks {
		row := w.State.Disk(out.Disks[i].ID)
		out.Disks[i].describeDrive(row, w.Note(row))
	}
	type location struct {
		node raid.NodeID
		path string
	}
	at := map[location]raid.DiskID{}
	for i := range out.Disks {
		d := &out.Disks[i]
		notes := w.Notes
		if d.Node != w.Self {
			notes = nil
			if h := w.heard(d.Node); h != nil {
				notes = h.Said.Notes
			}
		}
		if x := NoteOn(notes, d.ID); x != nil && x.Path != "" {
			d.Label = x.Path
			at[location{d.Node, x.Path}] = d.ID
		}
	}
	for i := range out.Disks {
		d := &out.Disks[i]
		if other := at[location{d.Node, d.Label}]; other != 0 && other != d.ID {
			d.Label = "formerly " + d.Label
		}
	}
}
