package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"

	"github.com/minio/minio-go/v7"
)

// These checks confirm replies that a proxy could have sent as well: see bucket_replies.go.

// confirmListed returns errForeign unless the bucket lists a version of an object that fits.
func (b *bucket) confirmListed(ctx context.Context, name, sign string, fits func(minio.ObjectInfo) bool) error {
	options := minio.ListObjectsOptions{Prefix: b.prefix + name, Recursive: true, WithVersions: b.locking}
	for o := range b.s3.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil || (o.Key == options.Prefix && !o.IsDeleteMarker && fits(o)) {
			return o.Err
		}
	}
	return cmp.Or[error](ctx.Err(), &foreignError{sign})
}

// confirmWrite needs no request if the ETag is the MD5 of the data. With some kinds of server-side
// encryption, it is not.
func (b *bucket) confirmWrite(ctx context.Context, name string, size int64, md5Hex, etag string) error {
	if strings.EqualFold(etag, md5Hex) {
		return nil
	}
	return b.confirmListed(ctx, name, "it reports success, but the object is missing",
		func(o minio.ObjectInfo) bool { return o.Size == size })
}

// confirmContents tells a damaged object from a web page. It does not consume the body.
func (b *bucket) confirmContents(ctx context.Context, name string, body *io.ReadCloser, reply minio.ObjectInfo) error {
	const objectMagic = "age-encryption.org/"
	const countedBytesMax = 1 << 20 // a reply need not state its length
	start, err := peek(body, int64(len(objectMagic)))
	if err != nil || string(start) == objectMagic {
		return err
	}
	if start, err = peek(body, countedBytesMax); err != nil {
		return err
	}
	return b.confirmListed(ctx, name, "it is not the object that the bucket lists", func(o minio.ObjectInfo) bool {
		sameTag := o.ETag == "" || strings.Trim(o.ETag, `"`) == strings.TrimPrefix(reply.ETag, `W/"`)
		return sameTag && int64(len(start)) == min(o.Size, countedBytesMax)
	})
}

// confirmMissing reports whether a listing succeeds, and lacks an object. Some proxies replace all
// of the server's errors with their own pages.
func (b *bucket) confirmMissing(ctx context.Context, name string) bool {
	listed := false
	err := b.listPrefix(ctx, name, func(found string, _ int64) { listed = listed || found == name })
	return err == nil && !listed
}

// unanswered reports whether a failure is temporary, and cannot be a refusal that a proxy has
// replaced with its own page.
func unanswered(err error) bool { return Temporary(err) && !errors.Is(err, errForeign) }

// confirmDeleted returns errForeign if an object can still be read.
func (b *bucket) confirmDeleted(ctx context.Context, name string) error {
	body, err := b.get(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrDenied): // some policies hide what is missing
		return nil
	case err != nil:
		return err
	}
	_ = body.Close()
	return b.explain("delete", name, &foreignError{"it reports success, but the object remains"})
}

// serverAnswers reports whether the S3 server itself responds to a listing, even with an error.
func (b *bucket) serverAnswers(ctx context.Context) bool {
	return !Temporary(b.listPrefix(ctx, markerName, func(string, int64) {}))
}
