package parquet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
)

// list returns up to limit files of a table whose names sort later than after, in order.
func (d directory) list(ctx context.Context, table, after string, limit int) ([]object, error) {
	found := new([]object) // A call that has timed out may still write to this variable.
	err := d.do(ctx, func() error {
		return hideErrno(fs.WalkDir(os.DirFS(string(d)), table, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case entry.IsDir() && name+"/" < after && !strings.HasPrefix(after, name+"/"):
				return fs.SkipDir
			case entry.IsDir(), name <= after:
				return nil
			case len(*found) == limit:
				return fs.SkipAll
			}
			info, err := entry.Info()
			if err == nil {
				*found = append(*found, object{name, info.Size()})
			}
			return err
		}))
	})
	if err != nil {
		return nil, err
	}
	return *found, nil
}

func (d directory) readRange(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	content := make([]byte, max(0, length))
	err := d.do(ctx, func() error {
		file, err := os.Open(filepath.Join(string(d), name))
		if err == nil {
			defer file.Close()
			_, err = file.ReadAt(content, offset)
		}
		return hideErrno(err)
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

// hideErrno prevents directory.do from describing a failed read as a failed write.
func hideErrno(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}

func (b *bucket) list(ctx context.Context, table, after string, limit int) (found []object, err error) {
	root := strings.TrimPrefix(b.Folder+"/", "/")
	options := minio.ListObjectsOptions{Prefix: root + table + "/", Recursive: true, MaxKeys: limit}
	if after != "" {
		options.StartAfter = root + after
	}
	for info := range b.Client.ListObjectsIter(ctx, b.Name, options) {
		if info.Err != nil {
			return nil, b.explainRead(info.Err, "s3:ListBucket")
		}
		if found = append(found, object{strings.TrimPrefix(info.Key, root), info.Size}); len(found) == limit {
			break
		}
	}
	return found, ctx.Err()
}

func (b *bucket) readRange(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if length <= 0 {
		return nil, nil
	}
	var options minio.GetObjectOptions
	if err := options.SetRange(offset, offset+length-1); err != nil {
		return nil, err
	}
	body, _, _, err := minio.Core{Client: b.Client}.GetObject(ctx, b.Name, path.Join(b.Folder, name), options)
	if err != nil {
		return nil, b.explainRead(err, "s3:GetObject")
	}
	defer body.Close()
	content := make([]byte, length)
	if _, err := io.ReadFull(body, content); err != nil {
		return nil, fmt.Errorf("download from S3: %w", err)
	}
	return content, nil
}

// explainRead adds advice to a failed read that needs the S3 permission action. HTTP 403 becomes a deniedError.
func (b *bucket) explainRead(err error, action string) error {
	if minio.ToErrorResponse(err).StatusCode == http.StatusForbidden {
		return deniedError{b.Explain(err, action)}
	}
	return b.Explain(err, action)
}
