package raid

// Watermark is how far a disk had come, at least, when it fell out of sync. A resync copies only
// later changes, so it must not trust a disk that was meanwhile restored from an older image. The
// fence reveals only images from earlier epochs, and an epoch can last for months.
type Watermark struct {
	Seq   Seq    `json:"seq,omitempty"`   // a committed batch that the disk has acknowledged
	Epoch Epoch  `json:"epoch,omitempty"` // of an in-sync list that the disk has stored
	Steps uint64 `json:"steps,omitempty"` // of that list
}

// Above reports whether a disk with this newest seq and this list has gone back in time.
func (w Watermark) Above(endseq Seq, list *InSyncList) bool {
	olderList := w.Steps > 0 &&
		(list == nil || list.Epoch < w.Epoch || (list.Epoch == w.Epoch && list.Steps() < w.Steps))
	return endseq < w.Seq || olderList
}

// Restored reports whether a stale disk's report shows that it was restored from an older image.
func (m *Member) Restored(r *Report) bool {
	return m != nil && m.Stale > 0 && m.Watermark.Above(r.EndSeq, r.InSyncList)
}
