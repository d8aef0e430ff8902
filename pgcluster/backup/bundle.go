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

// The files that xpd reads from a recovery bundle, which commands and exported names call the kit. The bundle's other
// files are for operators.
const (
	KitKeys        = "keys"         // the credentials file
	KitSecret      = "secret"       // the cluster's secret
	bundlePlanFile = "backups.json" // the backup plan

	maxBundleBytes = 16 << 20
)

// bundleDigest returns a digest of the repositories and credentials that a recovery bundle needs. It reveals nothing about
// the credentials without the cluster's secret.
func bundleDigest(plan pgcluster.BackupPlan, creds credentials.File, secret pgcluster.Secret) string {
	values, _ := creds.Get(plan.Keys()...) // missing credentials just produce a different digest
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "backup kit %#v %q", plan.Repositories, values)
	return hex.EncodeToString(mac.Sum(nil)[:12])
}

// PackKit builds a recovery bundle: a tar archive of plan and files, which must include KitKeys and KitSecret. It also
// returns the digest that nodes report if they have the same repositories and credentials.
func PackKit(plan pgcluster.BackupPlan, files map[string][]byte, now time.Time) (bundle []byte, digest string, err error) {
	creds, err := credentials.Parse("the credentials file", files[KitKeys])
	if err == nil {
		_, err = creds.Get(plan.Keys()...)
	}
	if err != nil {
		return nil, "", err
	}
	secret, err := pgcluster.ParseSecret(files[KitSecret])
	if err != nil {
		return nil, "", err
	}
	files = maps.Clone(files)
	if files[bundlePlanFile], err = json.MarshalIndent(plan, "", "  "); err != nil {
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
	return b.Bytes(), bundleDigest(plan, creds, secret), err
}

// ReadKit returns the backup plan and the credentials from a recovery bundle.
func ReadKit(path string) (plan pgcluster.BackupPlan, creds credentials.File, err error) {
	f, err := os.Open(path)
	if err != nil {
		return plan, creds, err
	}
	defer f.Close()
	files := map[string][]byte{}
	for r := tar.NewReader(io.LimitReader(f, maxBundleBytes)); err == nil; {
		var h *tar.Header
		if h, err = r.Next(); err == nil {
			files[strings.TrimPrefix(h.Name, "./")], err = io.ReadAll(r)
		}
	}
	if !errors.Is(err, io.EOF) || json.Unmarshal(files[bundlePlanFile], &plan) != nil {
		return plan, creds, fmt.Errorf("%s is not a recovery bundle from pgctl backup kit: if you encrypted or compressed the file, decrypt or decompress it first", path)
	}
	if err := plan.Check(); err != nil {
		return plan, creds, fmt.Errorf("%s: %w", path, err)
	}
	creds, err = credentials.Parse(path, files[KitKeys])
	return plan, creds, err
}
