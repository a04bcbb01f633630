package stores

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"twok/arbiter"
	"twok/arbiter/azblob"
	"twok/arbiter/gcs"
	"twok/internal/daemon/setting"
	"twok/internal/textfile"
)

// envGoogle names a file. Azure's variables hold the secret itself.
const envGoogle = "GOOGLE_APPLICATION_CREDENTIALS"

// CloudVariables are those in which the makers' own tools find the credentials for a scheme. Each
// can stand in for TWOK_ARBITER_CREDENTIALS_FILE.
func CloudVariables(scheme string) []string {
	return map[string][]string{
		"azblob": {"AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_KEY", "AZURE_STORAGE_CONNECTION_STRING"},
		"gs":     {envGoogle},
	}[scheme]
}

// CloudCredentials returns the first variable that has credentials for a scheme, and their text.
// The variable is empty if there is none.
func CloudCredentials(scheme string, getenv func(string) string) (variable, text string, _ error) {
	for _, name := range slices.Concat([]string{envCredentials}, CloudVariables(scheme)) {
		value := setting.Unquote(getenv(name))
		switch {
		case value == "":
			continue
		case name != envCredentials && name != envGoogle:
			return name, value, nil
		case strings.HasPrefix(value, "{"), setting.RefusePEM(name, value) != nil:
			return name, "", credentialErrorf("%s contains a key; set it to the path of the key file", name)
		}
		text, err := textfile.Read(value)
		if err != nil {
			return name, "", credentialErrorf("%s: %w", name, err)
		}
		return name, text, nil
	}
	return "", "", nil
}

// cloudStore is what the URL and the environment say of a store in Azure or Google Cloud.
type cloudStore struct {
	bucket, name string
	parameters   map[string]string
	credentials  func() (string, error)
	source       string // the variable that has them
	roots        func() *x509.CertPool
}

func parseCloud(raw string, env secrets, known ...string) (cloudStore, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return cloudStore{}, parseError(err)
	}
	c := cloudStore{bucket: u.Host, name: strings.TrimPrefix(u.Path, "/")}
	fail := func(err error) (cloudStore, error) {
		return c, fmt.Errorf("%s://%s: %w", u.Scheme, u.Host, err)
	}
	if strings.Contains(raw, "#") {
		return fail(errors.New("it has a #; write it as %23"))
	}
	if c.parameters, err = parameters(u.RawQuery, known...); err != nil {
		return fail(err)
	}
	for _, name := range env.variablesSet() {
		if name != envCredentials && name != envCA {
			return fail(credentialErrorf("%s is set, but this store uses %s; unset it",
				name, envCredentials))
		}
	}
	if _, c.roots, err = env.tls(true); err != nil {
		return fail(credentialError{err})
	}
	if c.source, _, err = CloudCredentials(u.Scheme, env.getenv); err != nil {
		return fail(err)
	}
	if c.source == "" {
		return fail(credentialErrorf("no credentials; set %s (the installer's "+
			"--arbiter-credentials-file) or %s",
			envCredentials, strings.Join(CloudVariables(u.Scheme), " or ")))
	}
	c.credentials = func() (string, error) {
		_, text, err := CloudCredentials(u.Scheme, env.getenv)
		return text, err
	}
	return c, nil
}

// explain adds what a register cannot know to the error of opening it.
func (c cloudStore) explain(err error) error {
	return credentialErrorf("%w (the credentials are from %s)", err, c.source)
}

func openAzure(raw string, env secrets) (arbiter.Register, error) {
	c, err := parseCloud(raw, env, "storage_account", "endpoint")
	if err != nil {
		return nil, err
	}
	// With the account from the environment, one URL could mean two records at the two members.
	account := c.parameters["storage_account"]
	if account == "" {
		return nil, fmt.Errorf("azblob://%s: the URL must specify the account; add ?storage_account=%s",
			c.bucket, cmp.Or(env.getenv("AZURE_STORAGE_ACCOUNT"), "NAME"))
	}
	r, err := azblob.New(azblob.Config{Account: account, Container: c.bucket, Blob: c.name,
		Endpoint: c.parameters["endpoint"], Credentials: c.credentials,
		Roots: c.roots, Proxy: env.proxy()})
	if err != nil {
		return nil, c.explain(err)
	}
	return r, nil
}

func openGCS(raw string, env secrets) (arbiter.Register, error) {
	c, err := parseCloud(raw, env, "endpoint")
	if err != nil {
		return nil, err
	}
	r, err := gcs.New(gcs.Config{Bucket: c.bucket, Object: c.name,
		Endpoint: c.parameters["endpoint"], Credentials: c.credentials,
		Roots: c.roots, Proxy: env.proxy(), Unpaced: scratchSuffix.MatchString(c.name)})
	if err != nil {
		return nil, c.explain(err)
	}
	return r, nil
}
