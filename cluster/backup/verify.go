package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
)

// VerifyOptions select the objects that Verify reads. The zero value selects all.
type VerifyOptions struct {
	Slice, Of int // each object belongs to one slice, from 0 to Of-1
	Count     int // of slices, from Slice on and wrapping around; 0 means 1
	// Only selects objects by their paths instead, unless it is nil.
	Only []string
	// Pause is optional. It is called between slices with the number of finished ones, and can end
	// the verification there.
	Pause    func(finished int) bool
	Progress func(Progress)
}

// position returns how many slices come before that of an object.
func (o VerifyOptions) position(object Object) int {
	if o.Of == 0 {
		return 0
	}
	slice := int(crc32.ChecksumIEEE([]byte(object.Name)) % uint32(o.Of))
	return (slice - o.Slice + o.Of) % o.Of
}

// TakeSuspects returns the paths of the objects that readers have found to be damaged since the
// last call, by series.
func (r *Repository) TakeSuspects() map[string][]string {
	found := map[string][]string{}
	for key := range r.suspects.Range {
		r.suspects.Delete(key)
		name := key.(string)
		series, _, _ := strings.Cut(name, "/")
		found[series] = append(found[series], name)
	}
	return found
}

// Tally counts the backups that cannot be restored completely. The cluster knows of a committed run
// that retains some backups. If its manifest is lost, only that number shows how many are missing.
func (s Series) Tally(committed string, retained int) api.BackupDamage {
	s.Backups, s.Damaged = slices.Clip(s.Backups), nil
	s.Expect(committed, time.Time{})
	damage := api.BackupDamage{Newest: s.NeedsRepair()}
	intact := 0
	for _, b := range s.Backups {
		switch {
		case b.Expired:
		case b.Damage != "":
			damage.Backups++
		default:
			intact++
		}
	}
	if s.Newest().Run < committed && damage.Newest {
		damage.Backups = max(damage.Backups, retained-intact)
	}
	return damage
}

// Verify reads objects of a series and returns the state of its backups. Unless the repository is
// read-only, it leaves a note beside each bad object, which makes the next run replace it (B9).
func (r *Repository) Verify(ctx context.Context, series string, o VerifyOptions) (Series, error) {
	ctx, r, meter := r.metered(ctx, o.Progress)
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
	for i, object := range objects {
		newSlice := i > 0 && o.position(object) > o.position(objects[i-1])
		if newSlice && o.Pause != nil && o.Pause(o.position(object)) {
			break
		}
		if strings.Contains(object.Name, "/index-") {
			_, err = l.index(ctx, object.Name)
		} else {
			_, _, err = l.readPart(ctx, &buffer, object)
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			return Series{}, err
		}
		verdicts[object.Name] = err
		r.suspects.Delete(l.path(object.Name))
		if err := l.record(ctx, object.Name, err); err != nil {
			return Series{}, err
		}
		meter.add(uint64(object.Bytes), 0)
	}
	return r.freshCatalog(ctx, series, verdicts) // omits backups that were deleted meanwhile
}

// sample returns the objects to read, by slice. The listing shows the damage of the others.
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
			selected := o.position(object) < max(o.Count, 1)
			if o.Only != nil {
				selected = slices.Contains(o.Only, l.path(object.Name))
			}
			readable := l.sizes[object.Name] == object.Bytes && !l.isArchived(l.path(object.Name))
			if selected && readable && !seen[object.Name] {
				seen[object.Name] = true
				objects = append(objects, object)
			}
		}
	}
	slices.SortStableFunc(objects, func(a, b Object) int { return cmp.Compare(o.position(a), o.position(b)) })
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
