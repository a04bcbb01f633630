package stores

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"twok/arbiter/azblob"
	"twok/arbiter/gcs"
	"twok/arbiter/httpcas"
	"twok/arbiter/s3"
	"twok/internal/pair/backup/objects"
	"twok/internal/pair/backup/objects/buckets"
	"twok/internal/pair/backup/objects/hosted"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// BackupURLs lists the forms of --backup, for help and hints.
const BackupURLs = `/DIRECTORY, http[s]://HOST[:PORT]/NAME (twok arbiter serve), ` +
	`s3://BUCKET/PREFIX[?region=…&endpoint=…&path-style=true], ` +
	`azblob://CONTAINER/PREFIX?storage_account=NAME, gs://BUCKET/PREFIX`

// OpenBackup opens the place that the value of --backup names. arbiterURL, which may be empty,
// says which store the arbiter's credentials are for. Nothing is sent. Its error has a remedy and
// an exit code.
func OpenBackup(rawURL, arbiterURL string) (objects.Store, error) {
	return openBackupFlag(rawURL, arbiterURL, os.Getenv)
}

// OpenBackupWith is to OpenBackup what OpenWith is to Open.
func OpenBackupWith(rawURL, arbiterURL string, vars map[string]string) (objects.Store, error) {
	return openBackupFlag(rawURL, arbiterURL, func(name string) string { return vars[name] })
}

func openBackupFlag(raw, arbiterURL string, getenv func(string) string) (objects.Store, error) {
	env := backupSecrets{getenv, Normalize(raw), Normalize(arbiterURL)}
	s, err := openBackup(env)
	if err == nil {
		return s, nil
	}
	what := "supported URLs: " + BackupURLs
	if _, ok := errors.AsType[credentialError](err); ok {
		what = "see `twok backup --help` for how to provide the credentials"
	}
	return nil, ui.Hint(ui.UsageError("--backup: %s", env.reword(err.Error())), what)
}

// openBackup opens the URL as a record's, which checks it and the credentials, and then uses that
// register's way to the store.
func openBackup(env backupSecrets) (objects.Store, error) {
	scheme, _, isURL := strings.Cut(env.backup, "://")
	switch {
	case !isURL, scheme == "file":
		return openDirectory(env.backup)
	case scheme == "etcd", scheme == "configmap":
		return nil, fmt.Errorf("%s:// can hold a record, but no backups", scheme)
	}
	at, query, hasQuery := strings.Cut(env.backup, "?")
	raw := strings.TrimRight(at, "/") + env.backup[len(at):]
	u, err := url.Parse(raw)
	if err != nil {
		return nil, errors.New("it is no valid URL") // the cause may quote a part of a password
	}
	prefix := strings.TrimPrefix(u.Path, "/")
	switch {
	case prefix == "":
		return nil, errors.New("it has no path; use one for each pair, for example /my-pair")
	case hasQuery && query != consistent && strings.HasPrefix(scheme, "http"):
		return nil, errors.New("the URL of twok's server has no parameters")
	}
	own := secrets{getenv: env.get}
	if scheme == "s3" { // whose register refuses all variables that are not AWS's
		own.getenv = func(name string) string {
			if name == envCA || name == envCredentials {
				return ""
			}
			return env.get(name)
		}
	}
	r, err := open(raw, own)
	if err != nil {
		return nil, err
	}
	switch r := r.(type) {
	case *httpcas.Register:
		return hosted.Client(r.String(), r.Bulk()), nil
	case *s3.Register:
		return openS3Backup(r, env, u.Host, prefix)
	case *azblob.Register:
		return buckets.Azure(r.Bulk(), u.Host, prefix), nil
	case *gcs.Register:
		endpoint, transport := r.Bulk()
		return buckets.Google(endpoint, transport, u.Host, prefix)
	}
	return nil, fmt.Errorf("scheme %q is not supported", scheme)
}

func openS3Backup(r *s3.Register, env backupSecrets, bucket, prefix string) (objects.Store, error) {
	_, roots, err := secrets{getenv: env.get}.tls(true)
	if err != nil {
		return nil, credentialError{err}
	}
	o := r.BulkOptions(roots)
	if file := env.get(envCredentials); file != "" {
		o.Credentials = awsFile(file)
		if _, err := o.Credentials.Retrieve(context.Background()); err != nil {
			return nil, credentialError{err}
		}
	} else if env.sharesMaker() {
		return nil, credentialErrorf("the AWS credential chain is for the record's store, and this "+
			"URL has another endpoint; set %s", backupNames[envCredentials])
	}
	return buckets.S3(o, bucket, prefix), nil
}

// awsFile has the format of ~/.aws/credentials. It is read for each request, so that a change is
// noticed.
type awsFile string

// Retrieve implements aws.CredentialsProvider.
func (f awsFile) Retrieve(ctx context.Context) (aws.Credentials, error) {
	if _, err := textfile.Read(string(f)); err != nil { // the SDK would skip it
		return aws.Credentials{}, fmt.Errorf("%s: %w", backupNames[envCredentials], err)
	}
	profile, err := config.LoadSharedConfigProfile(ctx, config.DefaultSharedConfigProfile,
		func(o *config.LoadSharedConfigOptions) {
			o.CredentialsFiles = []string{string(f)}
			o.ConfigFiles = []string{}
		})
	if err != nil || !profile.Credentials.HasKeys() { // err may quote a line
		return aws.Credentials{}, fmt.Errorf("%s needs a section [default] with aws_access_key_id "+
			"and aws_secret_access_key", f)
	}
	return profile.Credentials, nil
}

func openDirectory(raw string) (objects.Store, error) {
	if strings.HasPrefix(raw, "file://") {
		u, err := url.Parse(raw)
		if err != nil {
			return nil, parseError(err)
		}
		if u.Host != "" || u.User != nil || strings.ContainsAny(raw, "?#") {
			return nil, errors.New("the form is file:///DIRECTORY, with three slashes and no parameters")
		}
		raw = u.Path
	}
	if !filepath.IsAbs(raw) {
		return nil, errors.New("it is neither an absolute path nor a URL")
	}
	return objects.Dir(filepath.Clean(raw)), nil
}
