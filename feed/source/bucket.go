package source

import (
	"context"
	"net/http"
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
	whole := named.Folder
	if before, _, _ := strings.Cut(from.Address, "?"); strings.HasSuffix(before, "/") && whole != "" {
		whole += "/" // a folder, even if it is called orders.parquet
	}
	b := &bucket{Bucket: named, pattern: newPattern(whole, from.Marker)}
	b.Folder = strings.TrimSuffix(b.root, "/")
	b.prefix = strings.TrimPrefix(b.Folder+"/", "/")
	return b, b.Open(o.Keys, from.CA)
}

func (b *bucket) list(ctx context.Context, alive func()) ([]File, error) {
	var all []File
	deep := len(b.parts) > 1
	for object := range b.Client.ListObjectsIter(ctx, b.Name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: deep}) {
		if object.Err != nil {
			return nil, b.Explain(object.Err, "s3:ListBucket")
		}
		if alive(); len(all) >= maxFiles {
			return nil, errTooMany
		}
		all = append(all, File{Name: strings.TrimPrefix(object.Key, b.prefix), Stamp: object.ETag, Modified: object.LastModified, size: object.Size})
	}
	return b.choose(all), ctx.Err()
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
