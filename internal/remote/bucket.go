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

// instanceRole is the access key ID that selects the host's AWS IAM role. It is set in the credentials file and not in
// the URL, so that users who can only configure URLs cannot use the role.
const instanceRole = "instance-role"

var (
	endpointName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9._-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$`)
	plainWord    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	kmsAction    = regexp.MustCompile(`\bkms:(GenerateDataKey|Decrypt)\b`)
)

// Bucket is a prefix (Folder) in an S3 bucket.
type Bucket struct {
	Name, Folder string
	Client       *minio.Client // set by Open

	endpoint, region string
	noTLS            bool // without TLS
	keyName          func(part string) string
	transport        *http.Transport
}

// ParseBucket parses an s3:// URL. The function keyName maps "id" and "secret" to their names in the credentials file.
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
	b.endpoint, b.noTLS = strings.CutPrefix(strings.TrimSuffix(options.Get("endpoint"), "/"), "http://")
	if b.endpoint = strings.TrimPrefix(b.endpoint, "https://"); !options.Has("endpoint") {
		b.endpoint = "s3.amazonaws.com" // the library switches to the regional endpoint
	}
	switch {
	case !endpointName.MatchString(b.endpoint):
		return nil, errors.New("want the endpoint as HOST or HOST:PORT, or as http://HOST:PORT for one without TLS")
	case !plainWord.MatchString(b.region):
		return nil, errors.New("want a region such as eu-central-1")
	}
	return b, nil
}

// Open creates the client. It does not contact the server.
func (b *Bucket) Open(keys func(part string) string, ca string) (err error) {
	options := &minio.Options{Secure: !b.noTLS, Region: b.region, MaxRetries: 3}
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

// Explain converts an S3 error to an error with advice. It omits the server's message, which could contain a
// credential. The action is the attempted IAM action, such as s3:PutObject.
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
	case kmsAction.MatchString(answer.Message):
		do = fmt.Sprintf("the bucket encrypts with a KMS key, so allow %s the action %s on that key", b.keyName("id"), kmsAction.FindString(answer.Message))
	case strings.HasPrefix(answer.Code, "KMS."):
		do = "check that the bucket's KMS key exists and is enabled"
	case answer.StatusCode >= http.StatusInternalServerError:
		do = "if that lasts, see the server's log"
	case answer.StatusCode == http.StatusForbidden && action == "s3:ListBucket": // This action applies to the bucket, not to its objects.
		do = fmt.Sprintf("allow %s the action %s on %s", b.keyName("id"), action, b.Name)
	case answer.StatusCode == http.StatusForbidden:
		do = fmt.Sprintf("allow %s the action %s on %s/*", b.keyName("id"), action, path.Join(b.Name, b.Folder))
	}
	if !plainWord.MatchString(answer.Code) {
		answer.Code = http.StatusText(answer.StatusCode)
	}
	return fmt.Errorf("%s answers %d %s: %s", b.endpoint, answer.StatusCode, answer.Code, do)
}

// Close closes the idle connections. It must be called only after Open has succeeded.
func (b *Bucket) Close() { b.transport.CloseIdleConnections() }
