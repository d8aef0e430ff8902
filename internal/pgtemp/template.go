package pgtemp

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// cacheVariable names a directory in which the test processes of one suite share their template. scripts/test.sh creates and removes
// the directory.
const cacheVariable = "XPD_TEST_CACHE"

// template is a data directory that initdb creates once.
type template struct {
	path string
	dir  *Dir // keeps a template of this process alive; nil for a template in the cache
}

// loadTemplate returns the template. Each server gets a copy, because copying is ten times faster than initdb.
//
//nolint:gochecknoglobals // once for each test process
var loadTemplate = sync.OnceValues(func() (template, error) {
	bin, err := BinDir()
	if err != nil {
		return template{}, err
	}
	if cache := os.Getenv(cacheVariable); cache != "" {
		path := filepath.Join(cache, fmt.Sprintf("template-%d-%x", os.Geteuid(), crc32.ChecksumIEEE([]byte(bin))))
		return template{path: path}, initOnce(bin, path)
	}
	d, err := NewDir()
	if err != nil {
		return template{}, err
	}
	path := filepath.Join(d.Path, "template")
	return template{path, d}, initDataDir(bin, path)
})

// initOnce creates the data directory path, unless another process has created it.
func initOnce(bin, path string) error {
	lock, err := os.Open(filepath.Dir(path)) //nolint:gosec // The person who runs the tests chooses the directory.
	if err != nil {
		return fmt.Errorf("cannot open the directory in %s: %w", cacheVariable, err)
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("cannot lock the directory in %s: %w", cacheVariable, err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) { //nolint:gosec // as above
		return err
	}
	unfinished := fmt.Sprint(path, ".", os.Getpid())
	if err := initDataDir(bin, unfinished); err != nil {
		return err
	}
	return os.Rename(unfinished, path) //nolint:gosec // as above
}

func initDataDir(bin, path string) error {
	return runInDir(filepath.Dir(path), filepath.Join(bin, "initdb"), "--pgdata="+path, "--username=postgres", "--auth=trust",
		"--encoding=UTF8", "--locale=C.UTF-8", "--no-sync", "--no-instructions", "--data-checksums")
}
