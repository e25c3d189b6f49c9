package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"
)

// VerifyOptions select the objects that Verify reads. The zero value selects all.
type VerifyOptions struct {
	Slice, Of int // each object belongs to one slice, from 0 to Of-1
	Progress  func(Progress)
}

// Verify reads objects of a series and returns the state of its backups. Unless the repository is
// read-only, it leaves a note beside each bad object, which makes the next run replace it (B9).
func (r *Repository) Verify(ctx context.Context, series string, o VerifyOptions) (Series, error) {
	r, meter := r.metered(o.Progress)
	l, err := r.listSeries(ctx, series)
	if err != nil {
		return Series{}, err
	}
	objects, err := l.sample(ctx, o)
	if err != nil {
		return Series{}, err
	}
	for _, object := range objects {
		meter.add(0, uint64(object.Bytes))
	}
	verdicts := map[string]error{}
	var buffer bytes.Buffer
	for _, object := range objects {
		if strings.Contains(object.Name, "/index-") {
			_, err = l.index(ctx, object.Name)
		} else {
			_, _, err = l.readPart(ctx, &buffer, object)
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			return Series{}, err
		}
		verdicts[object.Name] = err
		if err := l.record(ctx, object.Name, err); err != nil {
			return Series{}, err
		}
		meter.add(uint64(object.Bytes), 0)
	}
	return r.freshCatalog(ctx, series, verdicts) // omits backups that were deleted meanwhile
}

// sample returns the objects to read. A missing or truncated object needs no reading.
func (l *listing) sample(ctx context.Context, o VerifyOptions) (objects []Object, err error) {
	seen := nameSet{}
	for _, run := range l.runs() {
		m, err := l.manifest(ctx, run)
		if l.unreadable(ctx, err) {
			continue
		} else if err != nil {
			return nil, err
		}
		for _, object := range m.objects() {
			selected := o.Of == 0 || crc32.ChecksumIEEE([]byte(object.Name))%uint32(o.Of) == uint32(o.Slice)
			if selected && !seen[object.Name] && l.sizes[object.Name] == object.Bytes {
				seen[object.Name] = true
				objects = append(objects, object)
			}
		}
	}
	return objects, nil
}

// record adds or removes the note that an object is damaged.
func (l *listing) record(ctx context.Context, name string, fault error) error {
	note := name + damagedSuffix
	_, noted := l.sizes[note]
	switch {
	case l.readOnly || noted == (fault != nil):
		return nil
	case noted:
		return l.delete(ctx, l.path(note))
	}
	if _, err := l.putJSON(ctx, l.path(note), fault.Error(), time.Time{}); err != nil {
		return fmt.Errorf("%w; it could not be marked for repair: %w", fault, err)
	}
	return nil
}
