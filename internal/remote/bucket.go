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
	plainWord    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`) // a region or an error code that is safe to show
	kmsAction    = regexp.MustCompile(`\bkms:(GenerateDataKey|Decrypt)\b`)
)

// Bucket is a key prefix in an S3 bucket.
type Bucket struct {
	Name   string
	Folder string        // the key prefix, without leading or trailing slashes
	Client *minio.Client // set by Open

	endpoint, region string
	noTLS            bool
	keyName          func(part string) string // maps "id" and "secret" to their names in the credentials file
	transport        *http.Transport
}

// ParseBucket parses an s3:// URL. The function keyName maps "id" and "secret" to their names in the credentials file.
func ParseBucket(address string, keyName func(part string) string) (*Bucket, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme != "s3" || u.User != nil || u.Fragment != "":
		return nil, errors.New("expected s3://BUCKET/FOLDER?region=NAME, or the absolute path of a directory")
	case u.Query().Has("key"):
		return nil, fmt.Errorf("the option key is not supported: the bucket's credentials are always named %s and %s; set %[1]s = %[3]s to use the host's IAM role",
			keyName("id"), keyName("secret"), instanceRole)
	case s3utils.CheckValidBucketNameStrict(u.Host) != nil:
		return nil, errors.New("expected a bucket name of 3 to 63 lowercase letters, digits, dots or dashes; specify the server with ?endpoint=HOST:PORT")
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
		return nil, errors.New("expected the endpoint as HOST or HOST:PORT, or as http://HOST:PORT for a server without TLS")
	case !plainWord.MatchString(b.region):
		return nil, errors.New("expected a region such as eu-central-1")
	}
	return b, nil
}

// Open creates the client without contacting the server. The function credential returns the values of "id" and
// "secret". The argument ca has the trusted PEM certificates, or is empty for the system's CAs.
func (b *Bucket) Open(credential func(part string) string, ca string) (err error) {
	options := &minio.Options{Secure: !b.noTLS, Region: b.region, MaxRetries: 3}
	switch id, secret := credential("id"), credential("secret"); {
	case id == instanceRole:
		options.Creds = credentials.New(&credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}})
	case id == "" || secret == "":
		return fmt.Errorf("the bucket needs credentials: add %s = … and %s = … to the credentials file on every host", b.keyName("id"), b.keyName("secret"))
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
	response := minio.ToErrorResponse(err)
	if response.StatusCode == 0 {
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err
		}
		if errors.Is(err, http.ErrSchemeMismatch) {
			return fmt.Errorf("%s does not use TLS: if that is intended, set endpoint=http://%[1]s", b.endpoint)
		}
		return fmt.Errorf("%s: %w", b.endpoint, Advise(err))
	}
	keys := b.keyName("id") + " and " + b.keyName("secret")
	advice := "check that the endpoint is an S3 server and accepts the credentials " + keys
	switch {
	case response.Region != b.region && plainWord.MatchString(response.Region):
		advice = "set region=" + response.Region + " in the URL"
	case response.Code == "AuthorizationHeaderMalformed", response.Code == "PermanentRedirect":
		advice = "specify the bucket's region in the URL, as region=NAME"
	case response.Code == "NoSuchBucket":
		advice = "create the bucket " + b.Name + ", or correct its name"
	case response.Code == "InvalidAccessKeyId", response.Code == "SignatureDoesNotMatch":
		advice = "correct " + keys + " in the credentials file on every host"
	case response.Code == "RequestTimeTooSkewed":
		advice = "correct this host's clock"
	case kmsAction.MatchString(response.Message):
		advice = fmt.Sprintf("the bucket encrypts with a KMS key, so allow %s the action %s on that key", b.keyName("id"), kmsAction.FindString(response.Message))
	case strings.HasPrefix(response.Code, "KMS."):
		advice = "check that the bucket's KMS key exists and is enabled"
	case response.StatusCode >= http.StatusInternalServerError:
		advice = "if the error persists, check the server's log"
	case response.StatusCode == http.StatusForbidden && action == "s3:ListBucket": // This action applies to the bucket, not to its objects.
		advice = fmt.Sprintf("allow %s the action %s on %s", b.keyName("id"), action, b.Name)
	case response.StatusCode == http.StatusForbidden:
		advice = fmt.Sprintf("allow %s the action %s on %s/*", b.keyName("id"), action, path.Join(b.Name, b.Folder))
	}
	if !plainWord.MatchString(response.Code) {
		response.Code = http.StatusText(response.StatusCode)
	}
	return fmt.Errorf("%s returned %d %s: %s", b.endpoint, response.StatusCode, response.Code, advice)
}

// Close closes the idle connections. It must be called only after Open has succeeded.
func (b *Bucket) Close() { b.transport.CloseIdleConnections() }
