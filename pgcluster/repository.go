package pgcluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Repository is a storage location for backups and WAL: an S3 bucket, or a directory that all hosts share.
//
//openapi:inline
type Repository struct {
	Path     string `json:"path"` // The directory, or the path in the bucket.
	Bucket   string `json:"bucket,omitempty"`
	Endpoint string `json:"endpoint,omitempty"` // The HTTPS endpoint as HOST[:PORT]. The default is Amazon's endpoint for the region.
	Region   string `json:"region,omitempty"`
	Key      string `json:"key,omitempty"` // The name of the access key. The hosts' credentials file has it as KEY.id and KEY.secret.
	CA       string `json:"ca,omitempty"`  // The CA certificate of the endpoint in PEM format, if the hosts do not already trust it.
}

// InstanceRole is a value for Repository.Key that selects the host's AWS instance role instead of a key from the
// credentials file.
const InstanceRole = "instance-role"

// Passphrase is the name of the credential that encrypts backups. The name is fixed: an attacker who could select a
// credential with a known value could make the hosts restore a forged backup.
const Passphrase = "backup-passphrase"

var (
	bucketName    = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	endpointName  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]{0,252}(:[0-9]{1,5})?$`)
	plainWord     = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	directoryPath = regexp.MustCompile(`^/[^\x00-\x1f]{0,500}$`)
)

// ParseRepository reads /FOLDER or s3://BUCKET[/FOLDER][?endpoint=HOST[:PORT]&region=NAME&key=NAME].
func ParseRepository(text string) (Repository, error) {
	if dir := strings.TrimPrefix(text, "file://"); strings.HasPrefix(dir, "/") {
		r := Repository{Path: path.Clean(dir)}
		return r, r.check()
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "s3" || u.Opaque != "" { // the error omits the text, which may contain a key
		return Repository{}, errors.New("expected a repository as s3://BUCKET/FOLDER, or as the absolute path of a directory")
	}
	if u.User != nil {
		return Repository{}, errors.New("a repository URL must not contain credentials: add them to the credentials file on every host, as s3.id and s3.secret")
	}
	q := u.Query()
	for name := range q {
		if name != "endpoint" && name != "region" && name != "key" {
			return Repository{}, fmt.Errorf("unknown repository option %q: expected endpoint, region or key", name)
		}
	}
	r := Repository{
		Bucket: u.Host, Path: path.Clean("/" + u.Path), Region: cmp.Or(q.Get("region"), "us-east-1"), Key: cmp.Or(q.Get("key"), "s3"),
		Endpoint: strings.TrimSuffix(strings.TrimPrefix(q.Get("endpoint"), "https://"), "/"),
	}
	return r, r.check()
}

func (r Repository) check() error {
	switch {
	case !directoryPath.MatchString(r.Path) || r.Path != path.Clean(r.Path) || r.Path != strings.TrimSpace(r.Path):
		return fmt.Errorf("repository %q: expected a normalized absolute path on one line", r.Path)
	case r.Bucket == "" && r != Repository{Path: r.Path}:
		return errors.New("a repository on S3 needs a bucket: s3://BUCKET/FOLDER")
	case r.Bucket == "":
		return nil
	case !bucketName.MatchString(r.Bucket):
		return fmt.Errorf("bucket %q: expected 3 to 63 lowercase letters, digits, dots or dashes; specify the server with ?endpoint=HOST:PORT", r.Bucket)
	case strings.HasPrefix(r.Endpoint, "http://"):
		return errors.New("the endpoint must use https, because pgBackRest cannot access a bucket without TLS")
	case r.Endpoint != "" && !endpointName.MatchString(r.Endpoint):
		return errors.New("expected the endpoint as HOST or HOST:PORT")
	case !plainWord.MatchString(r.Region) || !plainWord.MatchString(r.Key):
		return errors.New("the options region and key must be names that consist of letters, digits, dots, dashes or underscores")
	}
	return nil
}

// CheckTool returns an error if that version of pgBackRest cannot use the repository.
func (r Repository) CheckTool(version string) error {
	if strings.Contains(r.Bucket, ".") && !ToolHas(version, ToolDottedName) {
		return fmt.Errorf("pgBackRest %s cannot use bucket %q, because the name contains a dot: choose a bucket without a dot, or install pgBackRest %s or later",
			version, r.Bucket, ToolDottedName)
	}
	return nil
}

// String formats r in the syntax of ParseRepository.
func (r Repository) String() string {
	if r.Bucket == "" {
		return r.Path
	}
	var options []string
	for _, p := range [][3]string{{"endpoint", r.Endpoint, ""}, {"region", r.Region, "us-east-1"}, {"key", r.Key, "s3"}} {
		if p[1] != p[2] {
			options = append(options, p[0]+"="+p[1])
		}
	}
	return (&url.URL{Scheme: "s3", Host: r.Bucket, Path: strings.TrimSuffix(r.Path, "/"), RawQuery: strings.Join(options, "&")}).String()
}

// Place identifies the storage location of r, regardless of the region, credentials and CA that are used to access it.
func (r Repository) Place() string { return r.Endpoint + "/" + r.Bucket + r.Path }

// SamePlace reports whether r and o have the same storage location.
func (r Repository) SamePlace(o Repository) bool { return r.Place() == o.Place() }
