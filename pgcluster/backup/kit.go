package backup

import (
	"archive/tar"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The files of a recovery bundle (kit) that xpd reads. The bundle's other files are for operators.
const (
	KitKeys   = "keys"
	KitSecret = "secret"
	kitPlan   = "backups.json"

	maxKitBytes = 16 << 20
)

// kitDigest returns a digest of the repositories and credentials that a recovery bundle needs. It reveals nothing about
// the credentials without the cluster's secret.
func kitDigest(plan pgcluster.BackupPlan, k credentials.File, secret pgcluster.Secret) string {
	values, _ := k.Get(plan.Keys()...) // missing credentials just produce a different digest
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "backup kit %#v %q", plan.Repositories, values)
	return hex.EncodeToString(mac.Sum(nil)[:12])
}

// PackKit builds a recovery bundle: a tar archive of plan and files, which must include KitKeys and KitSecret. It also
// returns the digest that nodes report if they have the same repositories and credentials.
func PackKit(plan pgcluster.BackupPlan, files map[string][]byte, now time.Time) (kit []byte, sum string, err error) {
	k, err := credentials.Parse("the file of keys", files[KitKeys])
	if err == nil {
		_, err = k.Get(plan.Keys()...)
	}
	if err != nil {
		return nil, "", err
	}
	secret, err := pgcluster.ParseSecret(files[KitSecret])
	if err != nil {
		return nil, "", err
	}
	files = maps.Clone(files)
	if files[kitPlan], err = json.MarshalIndent(plan, "", "  "); err != nil {
		return nil, "", err
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(files[name])), ModTime: now}); err != nil {
			return nil, "", err
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, "", err
		}
	}
	err = w.Close()
	return b.Bytes(), kitDigest(plan, k, secret), err
}

// ReadKit returns the backup plan and the credentials from a recovery bundle.
func ReadKit(path string) (plan pgcluster.BackupPlan, k credentials.File, err error) {
	f, err := os.Open(path)
	if err != nil {
		return plan, k, err
	}
	defer f.Close()
	files := map[string][]byte{}
	for r := tar.NewReader(io.LimitReader(f, maxKitBytes)); err == nil; {
		var h *tar.Header
		if h, err = r.Next(); err == nil {
			files[strings.TrimPrefix(h.Name, "./")], err = io.ReadAll(r)
		}
	}
	if !errors.Is(err, io.EOF) || json.Unmarshal(files[kitPlan], &plan) != nil {
		return plan, k, fmt.Errorf("%s is not a kit as pgctl backup kit writes it; decrypt or unzip it first if you did that to it", path)
	}
	if err := plan.Check(); err != nil {
		return plan, k, fmt.Errorf("%s: %w", path, err)
	}
	k, err = credentials.Parse(path, files[KitKeys])
	return plan, k, err
}
