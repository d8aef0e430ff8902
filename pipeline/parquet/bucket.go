package parquet

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/pipeline"
)

// bucket is a store in an S3 bucket.
type bucket struct{ *remote.Bucket }

func openBucket(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (*bucket, error) {
	parsed, err := remote.ParseBucket(s.To, s.KeyName)
	if err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}
	b := &bucket{parsed}
	if err := b.Open(keys, s.CA); err != nil {
		return nil, err
	}
	if err := b.probe(ctx); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// probe checks write access by uploading an object with a wrong checksum. A server that rejects the checksum has
// accepted the credentials and would have stored the object. The probe therefore needs only the PutObject permission
// and leaves nothing behind.
func (b *bucket) probe(ctx context.Context) error {
	const wrongMD5 = "AAAAAAAAAAAAAAAAAAAAAA=="
	name := path.Join(b.Folder, "_probe")
	_, err := minio.Core{Client: b.Client}.PutObject(ctx, b.Name, name, strings.NewReader("\n"), 1, wrongMD5, "", minio.PutObjectOptions{DisableContentSha256: true})
	if err == nil { // the server does not verify checksums
		_ = b.Client.RemoveObject(ctx, b.Name, name, minio.RemoveObjectOptions{}) // best effort; query engines ignore this name
		return nil
	}
	if code := minio.ToErrorResponse(err).Code; code == "BadDigest" || code == "InvalidDigest" {
		return nil
	}
	return b.explainError(err)
}

// put uploads a file in a single request, because an interrupted multipart upload leaves parts behind that cost money.
func (b *bucket) put(ctx context.Context, name string, content []byte) error {
	options := minio.PutObjectOptions{ContentType: "application/vnd.apache.parquet", DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	if path.Ext(name) == ".json" {
		options.ContentType = "application/json"
	}
	if _, err := b.Client.PutObject(ctx, b.Name, path.Join(b.Folder, name), bytes.NewReader(content), int64(len(content)), options); err != nil {
		return b.explainError(err)
	}
	return nil
}

// get returns the first 4 kB of a file, or nil if the file does not exist. It returns pipeline.ErrCannotTell, which means that
// xpd cannot check whether the sink still has its data, if the credentials do not allow reading.
func (b *bucket) get(ctx context.Context, name string) ([]byte, error) {
	body, _, _, err := minio.Core{Client: b.Client}.GetObject(ctx, b.Name, path.Join(b.Folder, name), minio.GetObjectOptions{})
	switch response := minio.ToErrorResponse(err); {
	case response.Code == "NoSuchKey":
		return nil, nil
	case response.StatusCode == http.StatusForbidden:
		return nil, pipeline.ErrCannotTell
	case err != nil:
		return nil, b.explainError(err)
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, 4<<10))
}

func (b *bucket) explainError(err error) error { return b.Explain(err, "s3:PutObject") }

func (b *bucket) close() { b.Close() }
