package remote

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// instanceRole as the key id stands for the role that Amazon gives the host. It is asked for in the file
// of keys and not in the address, so that who may write addresses cannot borrow it.
const instanceRole = "instance-role"

var (
	endpointName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9._-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$`)
	plainWord    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
)

// Bucket is a folder on a server of S3.
type Bucket struct {
	Name, Folder string
	Client       *minio.Client // once it is open

	endpoint, region string
	plain            bool // without TLS
	keyName          func(part string) string
	transport        *http.Transport
}

// ParseBucket reads an address. keyName returns what its keys are called in the file of keys.
func ParseBucket(address string, keyName func(part string) string) (*Bucket, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme != "s3" || u.User != nil || u.Fragment != "":
		return nil, errors.New("want s3://BUCKET/FOLDER?region=NAME, or a folder's whole path")
	case u.Query().Has("key"):
		return nil, fmt.Errorf("its keys are always %s and %s; %[1]s = %[3]s takes the host's role", keyName("id"), keyName("secret"), instanceRole)
	case s3utils.CheckValidBucketNameStrict(u.Host) != nil:
		return nil, errors.New("want a bucket of 3 to 63 small letters, digits, dots or dashes; its server is named by ?endpoint=HOST:PORT")
	}
	options, err := Options(u.RawQuery, "endpoint", "region")
	if err != nil {
		return nil, err
	}
	b := &Bucket{keyName: keyName, Name: u.Host, Folder: path.Clean("/" + u.Path)[1:], region: cmp.Or(options.Get("region"), "us-east-1")}
	b.endpoint, b.plain = strings.CutPrefix(strings.TrimSuffix(options.Get("endpoint"), "/"), "http://")
	if b.endpoint = strings.TrimPrefix(b.endpoint, "https://"); !options.Has("endpoint") {
		b.endpoint = "s3.amazonaws.com" // the library turns to that of the region
	}
	switch {
	case !endpointName.MatchString(b.endpoint):
		return nil, errors.New("want the endpoint as HOST or HOST:PORT, or as http://HOST:PORT for one without TLS")
	case !plainWord.MatchString(b.region):
		return nil, errors.New("want a region such as eu-central-1")
	}
	return b, nil
}

// Open makes the client, without asking the server.
func (b *Bucket) Open(keys func(part string) string, ca string) (err error) {
	options := &minio.Options{Secure: !b.plain, Region: b.region, MaxRetries: 3}
	switch id, secret := keys("id"), keys("secret"); {
	case id == instanceRole:
		options.Creds = credentials.New(&credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}})
	case id == "" || secret == "":
		return fmt.Errorf("a bucket needs keys: write %s = … and %s = … into each host's file of keys", b.keyName("id"), b.keyName("secret"))
	default:
		options.Creds = credentials.NewStaticV4(id, secret, "")
	}
	if b.transport, err = Transport(ca); err != nil {
		return err
	}
	options.Transport = b.transport
	b.Client, err = minio.New(b.endpoint, options)
	return err
}

// Explain passes on none of the server's sentences, which may quote a key. The action, such as
// s3:PutObject, is what was asked for.
func (b *Bucket) Explain(err error, action string) error {
	answer := minio.ToErrorResponse(err)
	if answer.StatusCode == 0 {
		if withAddress, ok := errors.AsType[*url.Error](err); ok {
			err = withAddress.Err
		}
		if errors.Is(err, http.ErrSchemeMismatch) {
			return fmt.Errorf("%s speaks no TLS: if that is meant, write endpoint=http://%[1]s", b.endpoint)
		}
		return fmt.Errorf("%s: %w", b.endpoint, Advise(err))
	}
	keys := b.keyName("id") + " and " + b.keyName("secret")
	do := "check that it is a server of S3, and knows " + keys
	switch {
	case answer.Region != b.region && plainWord.MatchString(answer.Region):
		do = "write region=" + answer.Region + " into the address"
	case answer.Code == "AuthorizationHeaderMalformed", answer.Code == "PermanentRedirect":
		do = "name the bucket's region in the address, as region=NAME"
	case answer.Code == "NoSuchBucket":
		do = "make the bucket " + b.Name + ", or correct its name"
	case answer.Code == "InvalidAccessKeyId", answer.Code == "SignatureDoesNotMatch":
		do = "correct " + keys + " in each host's file of keys"
	case answer.Code == "RequestTimeTooSkewed":
		do = "set this host's clock"
	case answer.StatusCode >= http.StatusInternalServerError:
		do = "if that lasts, see the server's log"
	case answer.StatusCode == http.StatusForbidden:
		do = fmt.Sprintf("allow %s the action %s on %s/*", b.keyName("id"), action, path.Join(b.Name, b.Folder))
	}
	if !plainWord.MatchString(answer.Code) {
		answer.Code = http.StatusText(answer.StatusCode)
	}
	return fmt.Errorf("%s answers %d %s: %s", b.endpoint, answer.StatusCode, answer.Code, do)
}

// Close ends the connections of one that is open.
func (b *Bucket) Close() { b.transport.CloseIdleConnections() }
