package stores

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"twok/internal/redact"
)

var (
	azureHost = regexp.MustCompile(
		`^([a-z0-9]+)\.(?:blob|dfs)\.core\.(windows\.net|usgovcloudapi\.net|chinacloudapi\.cn)$`)
	googleHost = regexp.MustCompile(`^(?:(.+)\.)?storage\.(?:googleapis|cloud\.google)\.com$`)
)

// Misdirected refuses a URL that is meant for Azure or Google Cloud and cannot work, and names the
// right one. The services' own errors would blame a header or the key.
func Misdirected(raw string, getenv func(string) string) error {
	const sasInFile = "a SAS does not belong in a URL, which logs and ps show: " +
		"put it in a file, and set " + envCredentials
	u, err := url.Parse(raw)
	if err != nil {
		return nil // Open reports that
	}
	hasSAS := redact.AzureSecrets(raw) != raw
	host, path := u.Hostname(), strings.Trim(u.EscapedPath(), "/")
	switch u.Scheme {
	case "az", "azure", "abs", "abfs", "abfss", "wasb", "wasbs":
		return fmt.Errorf("the URL for Azure Blob Storage is %s", azureURL)
	case "gcs":
		return fmt.Errorf("the URL for Google Cloud Storage is gs://%s/%s", host, path)
	case "azblob":
		if hasSAS {
			return credentialErrorf("azblob://%s: %s", host, sasInFile)
		}
	case "s3":
		endpoint, err := url.Parse(cmp.Or(u.Query().Get("endpoint"),
			getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL")))
		if err != nil {
			return nil // likewise
		}
		host, path = endpoint.Hostname(), host+"/"+path
	}
	if m := googleHost.FindStringSubmatch(strings.ToLower(host)); m != nil {
		return fmt.Errorf("%s is Google Cloud Storage, which has its own conditional writes; "+
			"use gs://%s (docs/arbiters/gcs.md)", host, withRecord(m[1]+"/"+path))
	}
	m := azureHost.FindStringSubmatch(strings.ToLower(host))
	if m == nil {
		return nil
	}
	right := "azblob://" + withRecord(path) + "?storage_account=" + m[1]
	if m[2] != "windows.net" {
		right += "&endpoint=https://" + m[1] + ".blob.core." + m[2]
	}
	err = fmt.Errorf("%s is Azure Blob Storage; use '%s' (docs/arbiters/azure.md)", host, right)
	if hasSAS {
		return credentialErrorf("%w; %s", err, sasInFile)
	}
	return err
}

// withRecord completes a path that was copied from a bucket's page.
func withRecord(path string) string {
	bucket, name, _ := strings.Cut(strings.Trim(path, "/"), "/")
	return cmp.Or(bucket, "NAME") + "/" + cmp.Or(name, "my-pair")
}
