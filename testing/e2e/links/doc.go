// Package links tests twok between distant sites, on each link profile of package network: whatever
// plain etcd survives there, twok must survive without a needless reaction.
//
// `make test-links` runs it, as root. TWOK_LINKS_FOR is how long each cluster is watched, such as
// 10m. Without that variable the tests are left out. With TWOK_KUBERNETES they include apiservers.
package links
