package s3store_test

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	s3store "github.com/tidemark/tidemark/adapter/s3"
	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/wal/archive"
)

const (
	bucket = "backups"
	secret = "not-a-secret"

	// The writer and the reader have the permissions that the package comment lists.
	identities = `{"identities": [
	{"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "not-a-secret"}], "actions": ["Admin"]},
	{"name": "writer", "credentials": [{"accessKey": "writer", "secretKey": "not-a-secret"}], "actions": ["Read", "List", "Write"]},
	{"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "not-a-secret"}], "actions": ["Read", "List"]}]}`
)

var (
	scratch        string               // a directory for the whole run
	weed           *exec.Cmd            // nil: SeaweedFS does not run
	weedAttributes *syscall.SysProcAttr // for this system
	weedEndpoint   = sync.OnceValues(startWeed)
)

func TestMain(m *testing.M) {
	// The user's settings must not point a test at the user's server.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_ACCESS_KEY_ID", "writer")
	os.Setenv("AWS_SECRET_ACCESS_KEY", secret)

	flag.Set("test.parallel", "32") // the tests mostly wait for the server
	scratch = must(os.MkdirTemp("", "s3"))
	defer os.RemoveAll(scratch)
	m.Run()
	if weed != nil {
		_ = weed.Process.Kill() // after SIGTERM it would run for many seconds
		_ = weed.Wait()
		for _, arg := range weed.Args { // it has a socket for each of these ports, at a fixed place
			if part, port, ok := strings.Cut(arg, ".port.grpc="); ok {
				os.Remove("/tmp/seaweedfs" + part + "-grpc-" + port + ".sock")
			}
		}
	}
}

// needSeaweed ends a test that cannot have SeaweedFS. A test calls it before it builds a program.
func needSeaweed(t *testing.T) {
	t.Helper()
	need.Night(t, "it needs SeaweedFS")
	need.Programs(t, "weed")
}

// seaweed returns the endpoint of the SeaweedFS that all tests share.
func seaweed(t *testing.T) string {
	t.Helper()
	needSeaweed(t)
	endpoint, err := weedEndpoint()
	require.NoError(t, err)
	return endpoint
}

func startWeed() (endpoint string, err error) {
	dir := filepath.Join(scratch, "weed")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600)); err != nil {
		return "", err
	}
	args := strings.Fields(`server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none
		-master.volumeSizeLimitMB=1024 -volume.max=10 -volume.minFreeSpace=100MiB -filer.localSocket=filer.sock
		-s3 -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3.sock`)
	var taken []net.Listener // all stay open until the last is chosen, so that the ports differ
	for _, flag := range strings.Fields("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc s3.port") {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		taken, args = append(taken, l), append(args, fmt.Sprintf("-%s=%d", flag, l.Addr().(*net.TCPAddr).Port))
		endpoint = "http://" + l.Addr().String()
	}
	for _, l := range taken {
		l.Close()
	}
	output := must(os.Create(filepath.Join(dir, "output")))
	defer output.Close()
	cmd := exec.Command("weed", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, output, output, weedAttributes
	cmd.Env = []string{"HOME=" + dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"} // one volume is enough
	if err := cmd.Start(); err != nil {
		return "", err
	}
	weed = cmd

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	admin := client(endpoint, "admin")
	// In its first 15 s, SeaweedFS 4.18 takes one put, and lets all others wait.
	for puts := 0; ctx.Err() == nil; {
		_, _ = admin.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String(bucket)}) // the put tells
		if _, err = s3store.New(admin, bucket, rand.Text()).Put(ctx, "ready", make([]byte, 64<<10), ""); err != nil {
			time.Sleep(50 * time.Millisecond) // real time: another process starts
		} else if puts++; puts == 2 {
			return endpoint, nil
		}
	}
	return "", fmt.Errorf("SeaweedFS is not ready: %w\n%s", err, must(os.ReadFile(output.Name())))
}

// client returns a client that makes three attempts, without a pause.
func client(endpoint, user string, options ...func(*s3.Options)) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: &endpoint, UsePathStyle: true, Region: "us-east-1",
		Credentials:                credentials.NewStaticCredentialsProvider(user, secret, ""),
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
		Retryer:                    retry.NewStandard(func(o *retry.StandardOptions) { o.Backoff = noPause }),
	}, options...)
}

var noPause = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })

// at returns the URL of a prefix in the bucket.
func at(endpoint, prefix string) string {
	return "s3://" + bucket + "/" + prefix + "?endpoint=" + endpoint
}

func open(t *testing.T, url string) archive.Store {
	t.Helper()
	store, err := s3store.Open(t.Context(), url)
	require.NoError(t, err)
	return store
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
