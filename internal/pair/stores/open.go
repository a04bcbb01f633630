package stores

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"twok/arbiter"
	"twok/arbiter/configmap"
	"twok/arbiter/etcd"
	"twok/arbiter/httpcas"
	"twok/arbiter/s3"
	"twok/internal/certfile"
	"twok/internal/redact"
	"twok/internal/textfile"
)

// URLs lists the forms of --arbiter, for help and hints.
const URLs = `http[s]://HOST[:PORT]/NAME ` +
	`(a store with ETag, If-Match and If-None-Match, such as twok arbiter serve), ` +
	`s3://BUCKET/KEY[?region=…&endpoint=…&path-style=true], ` +
	azureURL + `, gs://BUCKET/OBJECT, ` +
	`etcd://HOST:PORT[,HOST:PORT…]/KEY[?tls=true], configmap://NAMESPACE/NAME`

const azureURL = "azblob://CONTAINER/BLOB?storage_account=NAME"

// The environment that holds what must not be in a URL or a command line.
const (
	envUser         = "TWOK_ARBITER_USER"
	envPassword     = "TWOK_ARBITER_PASSWORD" // refused: secrets come from files
	envPasswordFile = "TWOK_ARBITER_PASSWORD_FILE"
	envToken        = "TWOK_ARBITER_TOKEN" // refused
	envTokenFile    = "TWOK_ARBITER_TOKEN_FILE"
	envCA           = "TWOK_ARBITER_CA_FILE"
	envCert         = "TWOK_ARBITER_CERT_FILE"
	envKey          = "TWOK_ARBITER_KEY_FILE"
	envCredentials  = "TWOK_ARBITER_CREDENTIALS_FILE"
	envUseProxy     = "TWOK_ARBITER_USE_PROXY"
)

const Environment = `Credentials come from the environment, never from the URL: for http and etcd
` + envUser + ` with ` + envPasswordFile + `,
for http also ` + envTokenFile + `; certificates from
` + envCA + `, ` + envCert + ` and ` + envKey + `; for s3 the
AWS chain (AWS_ACCESS_KEY_ID, AWS_PROFILE, web identity, instance role, AWS_CA_BUNDLE);
for configmap KUBECONFIG, ~/.kube/config or the pod's service account.

For azblob, ` + envCredentials + ` names a file with a SAS, an account key or a
connection string. Without it AZURE_STORAGE_SAS_TOKEN, AZURE_STORAGE_KEY or
AZURE_STORAGE_CONNECTION_STRING is used. For gs that file, or else the one in
` + envGoogle + `, is a service account's key.

Beyond loopback, a password or token is sent without TLS only with ` + EnvInsecure + `=true.
s3, azblob and gs use HTTPS_PROXY. https does so only with ` + envUseProxy + `=true.`

// credentialError is an error in how the credentials are given, and not in the URL's form.
type credentialError struct{ error }

func (e credentialError) Unwrap() error { return e.error }

func credentialErrorf(format string, args ...any) error {
	return credentialError{fmt.Errorf(format, args...)}
}

// Open opens the register that a URL names, with the credentials that the environment names.
// Nothing is sent. onError, which may be nil, gets the errors of certificates that cannot be read
// again later.
func Open(raw string, onError func(error)) (arbiter.Register, error) {
	return open(Normalize(raw), secrets{os.Getenv, onError})
}

// OpenWith is Open with vars in place of the environment's Variables. The libraries for s3 and
// configmap read the process's environment all the same.
func OpenWith(raw string, vars map[string]string) (arbiter.Register, error) {
	return open(Normalize(raw), secrets{getenv: func(name string) string { return vars[name] }})
}

// Normalize writes a URL's scheme in small letters, and drops a slash at the end of its path.
// In S3 and etcd that slash stays, because it is a part of the key.
func Normalize(raw string) string {
	scheme, rest, ok := strings.Cut(raw, "://")
	if !ok {
		return raw
	}
	scheme = strings.ToLower(scheme)
	if scheme != "s3" && scheme != "etcd" {
		path, _, _ := strings.Cut(rest, "?")
		rest = strings.TrimRight(path, "/") + rest[len(path):]
	}
	return scheme + "://" + rest
}

// Variables are the names of the variables that Open reads.
func Variables() []string {
	return []string{envUser, envPassword, envPasswordFile, envToken, envTokenFile,
		envCA, envCert, envKey, envCredentials, envUseProxy, EnvInsecure}
}

func open(raw string, env secrets) (arbiter.Register, error) {
	raw = Location(raw)
	scheme, rest, ok := strings.Cut(raw, "://")
	if !ok {
		return nil, errors.New("it has no scheme with two slashes, as in https://")
	}
	authority, _, _ := strings.Cut(rest, "/")
	if decoded, err := url.QueryUnescape(raw); err == nil && redact.Passwords(decoded) != decoded ||
		redact.Passwords(raw) != raw { // a password with a slash, or one in the endpoint of S3
		authority = "@" + rest[strings.LastIndex(rest, "@")+1:]
		if !strings.Contains(rest, "@") {
			authority = "@…"
		}
	}
	if i := strings.LastIndex(authority, "@"); i >= 0 { // not printed: it may be a secret
		what := "set " + envUser + " and " + envPasswordFile
		if scheme == "s3" {
			what = "use the AWS credential chain: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
				"or AWS_PROFILE"
		}
		if CloudVariables(scheme) != nil {
			what = "set " + envCredentials
		}
		return nil, credentialErrorf("%s://…@%s: credentials do not belong in a URL, "+
			"which logs and ps show; %s", scheme, authority[i+1:], what)
	}
	if err := Misdirected(raw, env.getenv); err != nil {
		return nil, err
	}
	switch scheme {
	case "http", "https":
		return openHTTP(raw, scheme, env)
	case "s3":
		return openS3(raw, env)
	case "azblob":
		return openAzure(raw, env)
	case "gs":
		return openGCS(raw, env)
	case "etcd":
		return openEtcd(raw, rest, env)
	case "configmap":
		return openConfigMap(rest, env)
	}
	return nil, fmt.Errorf("%s://%s: scheme %q is not supported", scheme, authority, scheme)
}

func openHTTP(raw, scheme string, env secrets) (arbiter.Register, error) {
	cfg := httpcas.Config{URL: raw}
	var err error
	cfg.TLS, cfg.Roots, err = env.tls(scheme == "https")
	if err != nil {
		return nil, credentialError{err}
	}
	if cfg.Proxy, err = env.chosenProxy(scheme); err != nil {
		return nil, credentialError{err}
	}
	if cfg.Proxy == nil {
		cfg.UnreachableHint = env.unusedProxyHint(raw)
	}
	user := env.anySet(envUser, envPassword, envPasswordFile)
	token := env.anySet(envToken, envTokenFile)
	switch {
	case user && token:
		return nil, credentialErrorf("both a user (%s) and a token (%s) are set; unset one",
			envUser, envTokenFile)
	case user:
		if _, _, err := env.login(); err != nil {
			return nil, credentialError{err}
		}
		cfg.Authorization = func() (string, error) {
			user, password, err := env.login()
			return httpcas.Basic(user, password), err
		}
	case token:
		if _, err := env.secret(envToken, envTokenFile); err != nil {
			return nil, credentialError{err}
		}
		cfg.Authorization = func() (string, error) {
			token, err := env.secret(envToken, envTokenFile)
			return httpcas.Bearer(strings.TrimSpace(token)), err
		}
	}
	r, err := httpcas.New(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.Authorization != nil && scheme == "http" {
		if err := env.mayTravelInPlain(Host(raw)); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func openS3(raw string, env secrets) (arbiter.Register, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, parseError(err)
	}
	if names := env.variablesSet(); len(names) > 0 {
		return nil, credentialErrorf("s3://%s: %s is set, "+
			"but s3 uses only the AWS credential chain; unset it", u.Host, names[0])
	}
	q, err := parameters(u.RawQuery, "region", "endpoint", "path-style")
	if err != nil {
		return nil, fmt.Errorf("s3://%s: %w", u.Host, err)
	}
	pathStyle, err := boolean(q, "path-style", false)
	if err != nil {
		return nil, fmt.Errorf("s3://%s: %w", u.Host, err)
	}
	if u.Fragment != "" {
		return nil, fmt.Errorf("s3://%s: it has a fragment (#%s); write # as %%23", u.Host, u.Fragment)
	}
	key := strings.TrimPrefix(u.Path, "/")
	return s3.New(s3.Config{
		Bucket: u.Host, Key: key, ProofKey: proofKey(key),
		Region: q["region"], Endpoint: q["endpoint"], PathStyle: pathStyle,
	})
}

// scratchSuffix is what the name of a probe's scratch register has after the name of the record.
var scratchSuffix = regexp.MustCompile(`(\.probe\.[a-z0-9-]*)+$`)

// proofKey is s3.Config.ProofKey for a record and for its scratch registers. A policy that allows
// the scratch registers allows this key, and no scratch register has its name.
func proofKey(key string) string {
	return scratchSuffix.ReplaceAllString(key, "") + ".probe.if_match"
}

func openConfigMap(rest string, env secrets) (arbiter.Register, error) {
	if names := env.variablesSet(); len(names) > 0 {
		return nil, credentialErrorf("configmap://%s: %s is set, but a ConfigMap's credentials come "+
			"only from the kubeconfig or the pod's service account; unset it", rest, names[0])
	}
	namespace, name, ok := strings.Cut(rest, "/")
	if !ok || strings.ContainsAny(rest, "?#") {
		return nil, fmt.Errorf("configmap://%s: the form is configmap://NAMESPACE/NAME, "+
			"without parameters",
			rest)
	}
	return configmap.New(configmap.Config{Namespace: namespace, Name: name})
}

// openEtcd parses the URL by hand, because net/url does not accept several hosts.
func openEtcd(raw, rest string, env secrets) (arbiter.Register, error) {
	at, query, _ := strings.Cut(rest, "?")
	authority, path, _ := strings.Cut(at, "/")
	fail := func(err error) (arbiter.Register, error) {
		return nil, fmt.Errorf("etcd://%s/%s: %w", authority, path, err)
	}
	if strings.Contains(raw, "#") {
		return fail(errors.New("it has a #; write it as %23"))
	}
	key, err := url.PathUnescape(path)
	if err != nil {
		return fail(err)
	}
	q, err := parameters(query, "tls")
	if err != nil {
		return fail(err)
	}
	if env.anySet(envToken, envTokenFile) {
		return fail(credentialErrorf("%s or %s is for http; etcd uses %s and %s, or a client certificate",
			envToken, envTokenFile, envUser, envPasswordFile))
	}
	secure, err := boolean(q, "tls", env.anySet(envCA, envCert))
	if err != nil {
		return fail(err)
	}
	cfg := etcd.Config{Endpoints: strings.Split(authority, ","), Key: key}
	cfg.TLS, cfg.Roots, err = env.tls(secure)
	if err != nil {
		return fail(credentialError{err})
	}
	if secure && cfg.TLS == nil {
		cfg.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if env.anySet(envUser, envPassword, envPasswordFile) {
		if _, _, err := env.login(); err != nil {
			return fail(credentialError{err})
		}
		if err := env.mayTravelInPlain(cfg.Endpoints...); err != nil && !secure {
			return fail(err)
		}
		cfg.Login = env.login
	}
	if authority == "" {
		cfg.Endpoints = nil
	}
	return etcd.New(cfg)
}

// parseError removes the URL from an error, because the URL may hold a secret.
func parseError(err error) error {
	var ue *url.Error
	if errors.As(err, &ue) {
		return ue.Err
	}
	return err
}

// parameters parses a query. Each parameter must be known and may appear only once.
func parameters(query string, known ...string) (map[string]string, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, err
	}
	q := map[string]string{}
	for name, v := range values {
		switch {
		case !slices.Contains(known, name):
			return nil, fmt.Errorf("it has no parameter %q; the valid parameters are %s",
				name, strings.Join(known, ", "))
		case len(v) > 1:
			return nil, fmt.Errorf("%s is given twice", name)
		}
		q[name] = v[0]
	}
	return q, nil
}

func boolean(q map[string]string, name string, otherwise bool) (bool, error) {
	text, ok := q[name]
	if !ok {
		return otherwise, nil
	}
	b, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%s=%q: use true or false", name, text)
	}
	return b, nil
}

// secrets are what the environment says, and the files that it names.
type secrets struct {
	getenv  func(string) string
	onError func(error) // certfile's; may be nil
}

// anySet says whether any of these variables is set.
func (s secrets) anySet(names ...string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return s.getenv(n) != "" })
}

// variablesSet returns the names of the credential variables that are set.
func (s secrets) variablesSet() (names []string) {
	for _, n := range Variables() {
		if s.anySet(n) && n != envUseProxy && n != EnvInsecure {
			names = append(names, n)
		}
	}
	return names
}

// secret reads the file that the variable file names. The variable value, which would hold the
// secret itself, is refused, because a process's children and anyone who may inspect the process
// can see its environment.
func (s secrets) secret(value, file string) (string, error) {
	f := s.getenv(file)
	switch {
	case s.getenv(value) != "":
		return "", fmt.Errorf("%s is set: a secret does not belong in the environment, "+
			"where child processes and ps can see it; put it in a file and set %s", value, file)
	case f == "":
		return "", fmt.Errorf("set %s to a file", file)
	}
	text, err := textfile.Secret(f)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return text, nil
}

func (s secrets) login() (user, password string, err error) {
	user = s.getenv(envUser)
	if user == "" {
		return "", "", fmt.Errorf("a password without a user; set %s", envUser)
	}
	if strings.Contains(user, ":") {
		return "", "", fmt.Errorf("%s must not contain a colon", envUser)
	}
	password, err = s.secret(envPassword, envPasswordFile)
	return user, password, err
}

// tls is certfile.Client with the files that are named, nil if there are none.
func (s secrets) tls(secure bool) (cfg *tls.Config, roots func() *x509.CertPool, err error) {
	ca := s.getenv(envCA)
	cert := s.getenv(envCert)
	key := s.getenv(envKey)
	switch {
	case ca == "" && cert == "" && key == "":
		return nil, nil, nil
	case !secure:
		return nil, nil, fmt.Errorf("%s or %s is set, but the URL does not use TLS; "+
			"use https:// (etcd: tls=true), or unset it", envCA, envCert)
	case (cert == "") != (key == ""):
		return nil, nil, fmt.Errorf("%s and %s must be set together", envCert, envKey)
	}
	cfg, roots, err = certfile.Client(cert, key, ca, s.onError)
	if err != nil {
		err = fmt.Errorf("%s, %s, %s: %w", envCA, envCert, envKey, err)
	}
	return cfg, roots, err
}
