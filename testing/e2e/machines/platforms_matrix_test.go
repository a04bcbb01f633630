package machines

import (
	"slices"
	"strings"
	"testing"
)

// dimensions are the choices that the manual supports. No value is in two of them.
var dimensions = [...][]string{
	{"3.5", "3.6", "3.7"},
	{"flags", "environment", "file"},
	{"plain", "tls"},
	{"anonymous", "simple", "jwt", "certificate"},
	{"unit", "supervise", "container", "compose"},
	{"restart", "live"},
	{"ipv4", "ipv6", "names"},
	{"http", "s3", "etcd", "configmap"},
}

// row has a value of each dimension.
type row [len(dimensions)]string

// impossible is the only pair of values that exclude each other.
var impossible = [2]string{"plain", "certificate"}

func (r row) pairs() (all [][2]string) {
	for i, first := range r {
		for _, second := range r[i+1:] {
			all = append(all, [2]string{first, second})
		}
	}
	return all
}

func possibleRows() []row {
	rows := []row{{}}
	for i, values := range dimensions {
		var longer []row
		for _, r := range rows {
			for _, r[i] = range values {
				longer = append(longer, r)
			}
		}
		rows = longer
	}
	return slices.DeleteFunc(rows, func(r row) bool { return slices.Contains(r.pairs(), impossible) })
}

// coveringRows takes the row with the most new pairs, until no row has one.
func coveringRows() (rows []row) {
	possible, covered := possibleRows(), map[[2]string]bool{}
	for {
		var best row
		var most [][2]string
		for _, r := range possible {
			fresh := slices.DeleteFunc(r.pairs(), func(p [2]string) bool { return covered[p] })
			if len(fresh) > len(most) {
				best, most = r, fresh
			}
		}
		if most == nil {
			return rows
		}
		rows = append(rows, best)
		for _, p := range most {
			covered[p] = true
		}
	}
}

func (r row) setup() setup {
	s := setup{name: strings.Join(r[:], "-"), settings: ofMember, minor: r[0], source: r[1],
		login: r[3], runner: r[4], takeover: r[5], hosts: r[6], store: r[7]}
	if r[2] == "tls" {
		s.settings += mutualTLS
		s.certs = usualCerts
	}
	if s.login == "jwt" {
		s.settings += "auth-token=jwt,priv-key=/etc/etcd/jwt.key,sign-method=ES256"
	}
	if s.hasDocker() {
		s.user = "root"
	}
	return s
}

func TestPlatformRowsCoverEveryPair(t *testing.T) {
	rows := coveringRows()
	for i, values := range dimensions {
		for _, first := range values {
			for _, second := range slices.Concat(dimensions[i+1:]...) {
				pair := [2]string{first, second}
				has := slices.ContainsFunc(rows, func(r row) bool {
					return slices.Contains(r[:], first) && slices.Contains(r[:], second)
				})
				if has == (pair == impossible) {
					t.Errorf("%v is in a row: %t", pair, has)
				}
			}
		}
	}
}

func TestPlatformMatrix(t *testing.T) {
	t.Parallel()
	for _, r := range coveringRows() {
		s := r.setup()
		t.Run(s.name, func(t *testing.T) { with(t, s, (*platform).live) })
	}
}
