package s3store

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tidemark/tidemark/wal/archive"
)

// Open returns the store at a URL of the form s3://bucket/prefix?name=value&name=value. See [New]
// for the bucket and the prefix. Open sends no request to the bucket, and ctx does not limit the life
// of the store. The parameters are:
//
//   - endpoint=https://host:port names another server than Amazon's. The bucket is then in the path
//     of each request. The default is AWS_ENDPOINT_URL_S3, or else AWS_ENDPOINT_URL.
//   - region=NAME is the region of the bucket. The default is AWS_REGION, or else AWS_DEFAULT_REGION.
//     With an endpoint, the last resort is us-east-1.
//   - credentials=default uses the SDK's default configuration: profiles, roles, and the metadata
//     service of a cloud machine. Without it, Open reads no profile, and takes the credentials from
//     AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the optional AWS_SESSION_TOKEN.
//   - checksums=off turns off the SDK's checksums, which some servers refuse. The archive has
//     checksums of its own.
//
// If AWS_CA_BUNDLE names a PEM file, the store trusts the CAs in it, instead of the system's.
func Open(ctx context.Context, url string) (archive.Store, error) {
	at, err := parse(url)
	if err != nil {
		return nil, fmt.Errorf("s3store: %w", err)
	}
	client, err := at.client(ctx)
	if err != nil {
		return nil, fmt.Errorf("s3store: open s3://%s%s: %w", at.bucket, at.prefix, err)
	}
	return New(client, at.bucket, at.prefix), nil
}

// location is a parsed URL, with the defaults from the environment.
type location struct {
	bucket, prefix, endpoint, region string
	defaultChain, noChecksums        bool
}

// parse quotes no value in its errors, since a wrong URL may contain a secret.
func parse(text string) (at location, err error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "":
		return at, errors.New("the URL is not valid: want s3://bucket/prefix?name=value, without credentials")
	case u.User != nil:
		return at, errors.New("the URL has a user or a password: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
	case strings.Contains(u.Host, ":"):
		return at, errors.New("the URL has a port: want s3://bucket/prefix?endpoint=https://host:port")
	case u.Path != "" && u.Path != "/" && path.Clean(u.Path) != strings.TrimSuffix(u.Path, "/"):
		return at, errors.New(`the prefix in the URL has a part that is empty, "." or ".."`)
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return at, errors.New("the parameters of the URL are not valid: want name=value&name=value")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		only, known := map[string]string{"endpoint": "", "region": "", "credentials": "default", "checksums": "off"}[name]
		switch values := query[name]; {
		case !known:
			return at, fmt.Errorf("the URL has the unknown parameter %q: want endpoint, region, credentials or checksums", name)
		case len(values) > 1 || values[0] == "":
			return at, fmt.Errorf("the parameter %s of the URL needs exactly one value", name)
		case only != "" && values[0] != only:
			return at, fmt.Errorf("the parameter %s of the URL has an unknown value: want %s=%s, or leave it out", name, name, only)
		}
	}
	at = location{
		bucket:       u.Host,
		prefix:       u.Path,
		endpoint:     cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")),
		region:       cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		defaultChain: query.Has("credentials"),
		noChecksums:  query.Has("checksums"),
	}
	if e, err := url.Parse(at.endpoint); at.endpoint != "" && (err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || e.User != nil) {
		return at, errors.New("the endpoint is not valid: want https://host:port or http://host:port, without credentials")
	}
	return at, nil
}

func (at location) client(ctx context.Context) (*s3.Client, error) {
	cfg, err := at.config(ctx)
	if err != nil {
		return nil, err
	}
	client := s3.NewFromConfig(cfg, func(o *s3.Options) {
		if at.endpoint != "" {
			o.BaseEndpoint = &at.endpoint
		}
		if o.BaseEndpoint != nil { // a profile may have one too
			o.UsePathStyle, o.Region = true, cmp.Or(o.Region, "us-east-1")
		}
		if at.noChecksums {
			o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
			o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		}
	})
	if client.Options().Region == "" {
		return nil, errors.New("no region: add region=NAME or endpoint=https://host:port to the URL, or set AWS_REGION")
	}
	return client, nil
}

// config calls the SDK's loader only on request, since the loader may ask a metadata address.
func (at location) config(ctx context.Context) (aws.Config, error) {
	if at.defaultChain {
		return config.LoadDefaultConfig(ctx, config.WithRegion(at.region))
	}
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return aws.Config{}, errors.New("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add credentials=default to the URL for a profile or a role")
	}
	transport, err := trusting(os.Getenv("AWS_CA_BUNDLE"))
	if err != nil {
		return aws.Config{}, fmt.Errorf("AWS_CA_BUNDLE: %v", err) // not wrapped: fs.ErrNotExist would say that there is no archive
	}
	return aws.Config{
		HTTPClient:                 transport,
		Region:                     at.region,
		Credentials:                credentials.NewStaticCredentialsProvider(id, secret, os.Getenv("AWS_SESSION_TOKEN")),
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
	}, nil
}

// trusting returns a client that trusts the CAs in the file at path. For "" it returns nil, the SDK's default.
func trusting(path string) (aws.HTTPClient, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	cas := x509.NewCertPool()
	plain := strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(string(text))
	if !cas.AppendCertsFromPEM([]byte(plain)) {
		return nil, fmt.Errorf("%s has no certificate, want PEM in UTF-8", path)
	}
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = cas }), nil
}
