package setting

import (
	"regexp"
	"strings"
)

var schemes = regexp.MustCompile(`(?i)https?://`)

// bracketedIPv4 comes from a manifest that writes [$(NODE_IP)], to fit both address families.
var bracketedIPv4 = regexp.MustCompile(`\[(\d+(?:\.\d+){3})\]`)

// EtcdURLs normalizes a list of etcd's addresses. It drops a user and a password, which etcd does
// not take from a URL, so that nothing can print them.
func EtcdURLs(list string) string {
	if strings.HasPrefix(list, "unix") { // @ begins the name of an abstract socket
		return list
	}
	parts := strings.Split(schemes.ReplaceAllStringFunc(list, strings.ToLower), "://")
	for i, part := range parts {
		parts[i] = part[strings.LastIndex(part, "@")+1:]
	}
	urls := strings.Fields(strings.ReplaceAll(strings.Join(parts, "://"), ",", " "))
	for i, url := range urls {
		urls[i] = bracketedIPv4.ReplaceAllString(strings.TrimRight(url, "/"), "$1")
	}
	return strings.Join(urls, ",")
}

// HealthAddresses normalizes a list of health listeners to HOST:PORT. People paste their URLs.
func HealthAddresses(list string) string {
	addresses := strings.Split(EtcdURLs(list), ",")
	for i, address := range addresses {
		addresses[i] = strings.TrimSuffix(strings.TrimPrefix(address, "http://"), "/health")
	}
	return strings.Join(addresses, ",")
}
