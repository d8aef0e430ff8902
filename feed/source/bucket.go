package source

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/xpd-platform/xpd/internal/remote"
)

type bucket struct {
	*remote.Bucket
	pattern

	prefix string
}

func newBucket(o Options) (*bucket, error) {
	from := o.Feed.From
	named, err := remote.ParseBucket(from.Address, o.Feed.KeyName)
	if err != nil {
		return nil, err
	}
	b := &bucket{Bucket: named}
	b.setPattern(newPattern(named.Folder, from.Marker))
	return b, b.Open(o.Keys, from.CA)
}

func (b *bucket) setPattern(at pattern) {
	b.pattern, b.Folder = at, strings.TrimSuffix(at.root, "/")
	b.prefix = strings.TrimPrefix(b.Folder+"/", "/")
}

func (b *bucket) list(ctx context.Context, alive func()) ([]File, error) {
	var all []File
	deep := len(b.parts) > 1
	for object := range b.Client.ListObjectsIter(ctx, b.Name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: deep}) {
		if object.Err != nil {
			return nil, b.Explain(object.Err, "s3:ListBucket")
		}
		if alive(); len(all) >= maxFiles {
			return nil, errTooManyFiles
		}
		all = append(all, File{Name: strings.TrimPrefix(object.Key, b.prefix), Stamp: object.ETag, Modified: object.LastModified, size: object.Size})
	}
	if folder := b.singleName() + "/"; slices.ContainsFunc(all, func(f File) bool { return f.Name == folder }) { // The name is a directory, as with Spark's orders.parquet.
		b.setPattern(newPattern(b.prefix+folder, b.marker))
		return b.list(ctx, alive)
	}
	return b.selectFiles(all), ctx.Err()
}

func (b *bucket) fetch(ctx context.Context, f File, to *Copy) error {
	body, _, _, err := minio.Core{Client: b.Client}.GetObject(ctx, b.Name, b.prefix+f.Name, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		return ErrMoving
	} else if err != nil {
		return b.Explain(err, "s3:GetObject")
	}
	defer body.Close()
	return to.Add(body)
}

func (b *bucket) close() { b.Close() }
