package source

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/xpd-platform/xpd/internal/remote"
)

// bucket is the backend for an S3 bucket.
type bucket struct {
	*remote.Bucket
	pattern

	prefix string // the key prefix of the root directory: "" or a path that ends in a slash
}

func newBucket(o Options) (*bucket, error) {
	from := o.Feed.From
	parsed, err := remote.ParseBucket(from.Address, o.Feed.KeyName)
	if err != nil {
		return nil, err
	}
	b := &bucket{Bucket: parsed}
	b.setPattern(newPattern(parsed.Folder, from.Marker))
	return b, b.Open(o.Keys, from.CA)
}

// setPattern selects the files that at matches, and derives the bucket's key prefix from its root directory.
func (b *bucket) setPattern(at pattern) {
	b.pattern, b.Folder = at, strings.TrimSuffix(at.root, "/")
	b.prefix = strings.TrimPrefix(b.Folder+"/", "/")
}

func (b *bucket) list(ctx context.Context, reportProgress func()) ([]File, error) {
	var files []File
	recursive := len(b.parts) > 1
	for object := range b.Client.ListObjectsIter(ctx, b.Name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: recursive}) {
		if object.Err != nil {
			return nil, b.Explain(object.Err, "s3:ListBucket")
		}
		if reportProgress(); len(files) >= maxFiles {
			return nil, errTooManyFiles
		}
		files = append(files, File{Name: strings.TrimPrefix(object.Key, b.prefix), Stamp: object.ETag, Modified: object.LastModified, size: object.Size})
	}
	if dir := b.singleName() + "/"; slices.ContainsFunc(files, func(f File) bool { return f.Name == dir }) { // The name is a directory, as with Spark's orders.parquet.
		b.setPattern(newPattern(b.prefix+dir, b.marker))
		return b.list(ctx, reportProgress)
	}
	return b.selectFiles(files), ctx.Err()
}

func (b *bucket) fetch(ctx context.Context, f File, to *Copy) error {
	body, _, _, err := minio.Core{Client: b.Client}.GetObject(ctx, b.Name, b.prefix+f.Name, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		return ErrMoving // The object was removed after the listing.
	} else if err != nil {
		return b.Explain(err, "s3:GetObject")
	}
	defer body.Close()
	return to.Add(body)
}

func (b *bucket) close() { b.Close() }
