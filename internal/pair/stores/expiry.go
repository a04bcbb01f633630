package stores

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/util/cert"

	"twok/arbiter/azblob"
	"twok/internal/certfile"
	"twok/internal/kube"
)

// Credentials lists those for a store that name their own end. It reads files, and sends nothing.
// It leaves out what cannot be read, because each read of the record reports that.
func Credentials(raw string) []certfile.Lifetime {
	env := secrets{getenv: os.Getenv}
	var all []certfile.Lifetime
	switch scheme, _, _ := strings.Cut(Normalize(raw), "://"); scheme {
	case "http", "https": // Certificates returns the CA
		own, _ := certfile.Certificates(env.getenv(envCert))
		token, _ := env.secret(envToken, envTokenFile)
		all = []certfile.Lifetime{clientCertificate(own), webToken(token)}
	case "etcd":
		own, _ := certfile.Certificates(env.getenv(envCert))
		cas, _ := certfile.Certificates(env.getenv(envCA))
		all = []certfile.Lifetime{clientCertificate(own), lastCA(cas)}
	case "configmap":
		all = kubeconfigCredentials()
	case "azblob":
		r, _ := openAzure(Normalize(raw), env)
		if azure, ok := r.(*azblob.Register); ok {
			start, _ := azure.CredentialsStart()
			end, _ := azure.CredentialsExpiry()
			all = []certfile.Lifetime{{Name: "the arbiter's SAS", Start: start, End: end}}
		}
	case "s3": // the SDK renews all others that expire
		end, _ := time.Parse(time.RFC3339, env.getenv("AWS_CREDENTIAL_EXPIRATION"))
		if env.anySet("AWS_SESSION_TOKEN") {
			all = []certfile.Lifetime{{Name: "the arbiter's session token", End: end}}
		}
	}
	return slices.DeleteFunc(all, func(c certfile.Lifetime) bool { return c.End.IsZero() })
}

func kubeconfigCredentials() []certfile.Lifetime {
	access, err := kube.Load("")
	if err != nil {
		return nil
	}
	ownPEM, caPEM, token := access.Credentials()
	own, _ := cert.ParseCertsPEM(ownPEM)
	cas, _ := cert.ParseCertsPEM(caPEM)
	return []certfile.Lifetime{clientCertificate(own), lastCA(cas), webToken(token)}
}

func clientCertificate(chain []*x509.Certificate) certfile.Lifetime {
	return certfile.OfChain("the client certificate for the arbiter", chain)
}

// lastCA takes the one that ends last, because a file has the old CA too during a rotation.
func lastCA(cas []*x509.Certificate) (last certfile.Lifetime) {
	for ca := range slices.Chunk(cas, 1) {
		last = last.Or(certfile.OfChain("the arbiter's CA", ca))
	}
	return last
}

// renewedLifetime is the longest one of a token that is taken to be renewed by a program, as a
// pod's is. The alert would never end for it.
const renewedLifetime = 24 * time.Hour

// webToken reads the times of a JSON Web Token. Any other token has none.
func webToken(token string) certfile.Lifetime {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return certfile.Lifetime{}
	}
	var claims struct{ Iat, Nbf, Exp float64 }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	start := cmp.Or(claims.Iat, claims.Nbf)
	if err != nil || claims.Exp-start <= renewedLifetime.Seconds() {
		return certfile.Lifetime{}
	}
	c := certfile.Lifetime{Name: "the arbiter's token", End: time.Unix(int64(claims.Exp), 0)}
	if start != 0 {
		c.Start = time.Unix(int64(start), 0)
	}
	return c
}
