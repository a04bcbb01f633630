package s3

import (
	"bytes"
	"context"
	"os"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

// TestMain takes the AWS chain of the machine out of the tests.
func TestMain(m *testing.M) {
	for _, e := range os.Environ() {
		if name, _, _ := bytes.Cut([]byte(e), []byte("=")); bytes.HasPrefix(name, []byte("AWS_")) {
			os.Unsetenv(string(name))
		}
	}
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	// A retry that the SDK is asked for must not be made.
	os.Setenv("AWS_MAX_ATTEMPTS", "5")
	os.Setenv("AWS_RETRY_MODE", "adaptive")
	os.Exit(m.Run())
}

// gateway is a real S3 server.
type gateway struct{ *lab.Store }

// startGateway starts versitygw with an empty bucket.
func startGateway(t *testing.T, flags ...string) gateway {
	t.Helper()
	return gateway{lab.RunStore(t, "s3", flags...)}
}

func keys(key, secret string) aws.CredentialsProvider {
	return credentials.NewStaticCredentialsProvider(key, secret, "")
}

// admin is the SDK's own client, for what an administrator or a stray tool does.
func (g gateway) admin() *awss3.Client {
	return awss3.New(awss3.Options{
		Region: "us-east-1", UsePathStyle: true, BaseEndpoint: aws.String("http://" + g.Addr), Credentials: keys(g.Key, g.Secret),
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
	})
}

// config is the object with this key through addr.
func (g gateway) config(addr, key string) Config {
	return Config{
		Bucket: g.Bucket, Key: key, Endpoint: "http://" + addr, PathStyle: true, Timeout: lab.WaitTimeout, credentials: keys(g.Key, g.Secret),
	}
}

func (g gateway) fixture(key string) arbitertest.Fixture {
	return arbitertest.Fixture{
		Addr:    g.Addr,
		Open:    func() (arbiter.Register, error) { return New(g.config(g.Addr, key)) },
		OpenVia: func(addr string) (arbiter.Register, error) { return New(g.config(addr, key)) },
		Forbidden: func() (arbiter.Register, error) {
			cfg := g.config(g.Addr, key)
			cfg.credentials = keys(g.Key, "wrong")
			return New(cfg)
		},
		Put: func(value []byte) error {
			_, err := g.admin().PutObject(context.Background(), &awss3.PutObjectInput{Bucket: &g.Bucket, Key: &key, Body: bytes.NewReader(value)})
			return err
		},
	}
}

// open opens a register whose calls end by their answer, unless cfg says otherwise.
func open(t *testing.T, cfg Config) *Register {
	t.Helper()
	if cfg.Timeout == 0 {
		cfg.Timeout = lab.WaitTimeout
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
