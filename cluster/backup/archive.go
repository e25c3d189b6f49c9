package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// A lifecycle rule can move objects to an archive. They keep their names and sizes, but cannot be
// read until someone has retrieved them.

func isArchiveClass(class string) bool { return class == "GLACIER" || class == "DEEP_ARCHIVE" }

// noteClass adds a listed object to cold if its storage class is an archive.
func (b *bucket) noteClass(cold nameSet, name, class string) {
	if isArchiveClass(class) {
		cold[name] = true
		return
	}
	delete(cold, name)
	b.archived.Delete(name)
}

// confirmArchived tries to read one of the objects, because they may have been retrieved, and some
// providers serve these classes immediately.
func (b *bucket) confirmArchived(ctx context.Context, cold nameSet, versions map[string][]string) error {
	if len(cold) == 0 {
		return nil
	}
	sample := slices.Max(slices.Collect(maps.Keys(cold)))
	version := ""
	if ids := versions[sample]; len(ids) > 0 {
		version = ids[len(ids)-1]
	}
	body, err := b.fetch(ctx, sample, version)
	if err == nil {
		_ = body.Close()
	} else if failure := b.explain("read", sample, err); Temporary(failure) && !storageFault(failure) {
		return failure
	}
	refused := minio.ToErrorResponse(err).Code == "InvalidObjectState"
	for name := range cold {
		if refused {
			b.archived.Store(name, true)
		} else if err == nil {
			b.archived.Delete(name)
		}
	}
	return nil
}

// isArchived reports whether a listed object is in an archive.
func (r *Repository) isArchived(name string) (found bool) {
	if b, ok := r.store.(*bucket); ok {
		_, found = b.archived.Load(name)
	}
	return found
}

// lifecycleWarnings names the rules that would delete or archive current objects of the repository.
func (b *bucket) lifecycleWarnings(ctx context.Context) (warnings []string) {
	lifecycle, err := b.s3.GetBucketLifecycle(ctx, b.name)
	if err != nil { // there are no rules, or the credentials may not read them
		return nil
	}
	for _, x := range lifecycle.Rules {
		filter := x.RuleFilter
		covers := strings.HasPrefix(b.prefix, cmp.Or(x.Prefix, filter.Prefix, filter.And.Prefix))
		tagged := !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0
		harms := !x.Expiration.IsDaysNull() || !x.Expiration.IsDateNull() || isArchiveClass(x.Transition.StorageClass)
		if x.Status == "Enabled" && covers && !tagged && harms {
			warnings = append(warnings, fmt.Sprintf("the bucket's lifecycle rule %.80q deletes or archives "+
				"old objects, which new backups depend on; remove that rule", x.ID))
		}
	}
	return warnings
}
