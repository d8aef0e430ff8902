// Package repofile reads and writes a file of xpd's own in a backup repository, next to pgBackRest's directories. pgBackRest has no
// supported command that stores such a file.
package repofile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

const timeout = time.Minute

// File is a compressed file in the top directory of a repository.
type File struct {
	Repository pgcluster.Repository
	Name       string
	// Credentials has the values of pgcluster.BackupPlan.Keys. The file is encrypted if they include the passphrase.
	Credentials map[string]string
	Owner       userfs.Owner // the user who accesses a directory
}

// Read returns the file's content, nil if the file does not exist, or ErrDamaged.
func (f File) Read(ctx context.Context) ([]byte, error) {
	sealed, err := f.access(ctx, f.Owner.ReadFile, func(ctx context.Context, b *remote.Bucket, key string) ([]byte, error) {
		body, _, _, err := minio.Core{Client: b.Client}.GetObject(ctx, b.Name, key, minio.GetObjectOptions{})
		if minio.ToErrorResponse(err).Code == "NoSuchKey" {
			return nil, fs.ErrNotExist
		}
		if err != nil {
			return nil, b.Explain(err, "s3:GetObject")
		}
		defer body.Close()
		return io.ReadAll(body)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return unseal(sealed, f.Credentials[pgcluster.Passphrase])
}

// Write replaces the file atomically.
func (f File) Write(ctx context.Context, content []byte) error {
	sealed, err := seal(content, f.Credentials[pgcluster.Passphrase])
	if err != nil {
		return err
	}
	replace := func(name string) ([]byte, error) { return nil, f.Owner.Replace(name, sealed) }
	_, err = f.access(ctx, replace, func(ctx context.Context, b *remote.Bucket, key string) ([]byte, error) {
		options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
		if _, err := b.Client.PutObject(ctx, b.Name, key, bytes.NewReader(sealed), int64(len(sealed)), options); err != nil {
			return nil, b.Explain(err, "s3:PutObject")
		}
		return nil, nil
	})
	return err
}

// access calls the function for the repository's kind of storage, with a timeout.
func (f File) access(
	ctx context.Context, inDirectory func(name string) ([]byte, error), inBucket func(ctx context.Context, b *remote.Bucket, key string) ([]byte, error),
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := f.Repository
	if r.Bucket == "" {
		return accessMount(ctx, path.Join(r.Path, f.Name), inDirectory)
	}
	keyName := func(part string) string { return f.Repository.Key + "." + part }
	r.Key = "s3" // The default, which the URL omits.
	b, err := remote.ParseBucket(r.String(), keyName)
	if err != nil {
		return nil, err
	}
	credential := func(part string) string {
		if f.Repository.Key == pgcluster.InstanceRole {
			return pgcluster.InstanceRole
		}
		return f.Credentials[keyName(part)]
	}
	if err := b.Open(credential, r.CA); err != nil {
		return nil, err
	}
	defer b.Close()
	return inBucket(ctx, b, path.Join(b.Folder, f.Name))
}

var (
	errHangs = errors.New("the directory does not respond: check its mount on this host")

	// inProgress has the paths that are being accessed, so that a mount that hangs blocks only one thread.
	inProgress sync.Map //nolint:gochecknoglobals // A blocked system call outlives its caller.
)

// accessMount calls do, but returns when ctx ends, because a call to a hard NFS mount cannot be interrupted.
func accessMount(ctx context.Context, name string, do func(name string) ([]byte, error)) ([]byte, error) {
	if _, busy := inProgress.LoadOrStore(name, true); busy {
		return nil, errHangs
	}
	var content []byte
	done := make(chan error, 1)
	go func() {
		var err error
		content, err = do(name)
		inProgress.Delete(name)
		done <- err
	}()
	select {
	case err := <-done:
		return content, err
	case <-ctx.Done():
		return nil, errHangs
	}
}
