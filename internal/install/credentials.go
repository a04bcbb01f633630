package install

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/pair/stores"
)

// sameStore says whether two URLs of records lead to one server. The query counts, because it has
// the endpoint of S3. The URL of a ConfigMap names no server, so only the same URL is known to.
func sameStore(a, b string) bool {
	server := func(raw string) string {
		at, query, _ := strings.Cut(stores.Location(raw), "?")
		scheme, _, _ := strings.Cut(at, "://")
		if values, err := url.ParseQuery(query); err == nil {
			query = values.Encode() // in one order
		}
		return scheme + "://" + hostOf(at) + "?" + query
	}
	return a == b || server(a) == server(b) && !strings.HasPrefix(a, "configmap:")
}

// reachesAnother says whether the next URL sends a secret to a server that the former one has not.
// S3 never gets the secret key, and a ConfigMap's URL names no server.
func reachesAnother(former, next string) bool {
	if kindOf(former) != kindOf(next) {
		return former != "" && next != ""
	}
	switch kindOf(next) {
	case "azblob", "gs":
		return !stores.SameService(former, next)
	case "http", "etcd":
		known := strings.Split(hostOf(former), ",")
		return slices.ContainsFunc(strings.Split(hostOf(next), ","),
			func(host string) bool { return !slices.Contains(known, host) })
	}
	return false
}

// hostOf is the host and port in a record's URL. That of etcd has a list, which net/url refuses.
func hostOf(record string) string {
	_, rest, _ := strings.Cut(record, "://")
	host, _, _ := strings.Cut(rest, "/")
	return strings.ToLower(host)
}

// credentialGroup names the variables that only make sense together. It is empty for a variable
// that is not for the arbiter or the backups.
func credentialGroup(name string) string {
	switch upper := strings.ToUpper(name); {
	case slices.Contains(stores.BackupVariables(), name):
		return "backup " + credentialGroup(arbiterTwin(name))
	case name == setting.Variable("arbiter-ca-file"), name == "KUBECONFIG", name == "AWS_CA_BUNDLE":
		return name
	case name == setting.Variable("arbiter-cert-file"), name == setting.Variable("arbiter-key-file"):
		return "certificate"
	case name == setting.Variable("arbiter-use-proxy"), name == stores.EnvInsecure:
		return name
	case name == setting.Variable("arbiter-credentials-file"):
		return "cloud"
	case slices.Contains(stores.CloudVariables("azblob"), name):
		return "azblob"
	case slices.Contains(stores.CloudVariables("gs"), name):
		return "gs"
	case slices.Contains(stores.Variables(), name):
		return "login"
	case name == "AWS_REGION", name == "AWS_DEFAULT_REGION":
		return "region"
	case awsIdentity.MatchString(name):
		return "aws"
	case strings.HasPrefix(name, "AWS_"):
		return name
	case slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"}, upper):
		return "proxy"
	}
	return ""
}

// awsIdentity matches the variables that say who asks S3, or where the request goes.
var awsIdentity = regexp.MustCompile(`^AWS_(ACCESS_KEY|SECRET_|SESSION_|(DEFAULT_)?PROFILE|ROLE_|` +
	`SHARED_|CONFIG_FILE|WEB_IDENTITY|CONTAINER_|ENDPOINT_URL)`)

// credentialsFrom returns the installed variables for the arbiter. The environment wins with a
// whole group, so that its user is not mixed with an installed token, nor its endpoint with
// installed keys.
func credentialsFrom(installed map[string]string, environ []string) map[string]string {
	given := map[string]bool{"": true}
	for _, v := range environ {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			given[credentialGroup(name)] = true
		}
	}
	taken := maps.Clone(installed)
	maps.DeleteFunc(taken, func(name, _ string) bool { return given[credentialGroup(name)] })
	return taken
}
