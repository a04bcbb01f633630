package paircert

import (
	"crypto/x509"
	"os"
	"testing"
	"time"

	"twok/internal/certfile"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func provided(t *testing.T, now time.Time) Directory {
	d := Directory(t.TempDir())
	for _, p := range Ports {
		if err := d.Provide(p, must(NewAuthority(p, now)), []string{"a.example"}, now); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func verify(file string, roots []*x509.Certificate, host string, at time.Time) error {
	_, err := must(certfile.Certificates(file))[0].Verify(x509.VerifyOptions{DNSName: host,
		Roots: certfile.Pool(roots), CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err
}

func TestAClientIsNoPeer(t *testing.T) {
	d := provided(t, time.Now())
	if verify(d.Cert(Client), must(certfile.Certificates(d.CA(Peer))), "", time.Now()) == nil {
		t.Error("the peer port accepts a client's certificate")
	}
}

// etcd is restarted every nine years, and trusts the CA that it has read then.
func TestRenewalsForHalfACentury(t *testing.T) {
	now := time.Now()
	d := provided(t, now)
	key := string(must(os.ReadFile(d.Key(Peer))))
	var trusted []*x509.Certificate
	renewals := 0
	for year := range 50 {
		at := now.AddDate(year, 0, 0)
		renewals += len(must(d.Renew(at)))
		if again := must(d.Renew(at)); len(again) > 0 {
			t.Errorf("in the year %d, %v are renewed twice", year, again)
		}
		if year%9 == 0 {
			trusted = must(certfile.Certificates(d.CA(Peer)))
		}
		for file, host := range map[string]string{d.Cert(Peer): "a.example", d.Outgoing(): ""} {
			must(certfile.KeyPair(file, d.Key(Peer)))
			if err := verify(file, trusted, host, at.AddDate(1, 0, 0)); err != nil {
				t.Fatalf("a year after the year %d, %s: %v", year, file, err)
			}
		}
	}
	if renewals > 50 || key != string(must(os.ReadFile(d.Key(Peer)))) {
		t.Errorf("%d renewals, or a new key", renewals)
	}
}

func TestNothingIsRenewedWithoutACA(t *testing.T) {
	d := provided(t, time.Now())
	if err := d.Remove(true); err != nil {
		t.Fatal(err)
	}
	if renewed, err := d.Renew(time.Now().AddDate(9, 0, 0)); len(renewed) > 0 || err != nil {
		t.Errorf("%v, %v", renewed, err)
	}
	if left := must(os.ReadDir(string(d))); len(left) != 3 {
		t.Errorf("the proxy needs three files: %v", left)
	}
}

func TestANewCAGetsANewKey(t *testing.T) {
	d := provided(t, time.Now())
	leaked := string(must(os.ReadFile(d.Key(Client))))
	err := d.Provide(Client, must(NewAuthority(Client, time.Now())), nil, time.Now())
	if err != nil || leaked == string(must(os.ReadFile(d.Key(Client)))) {
		t.Errorf("the former key is certified again, or %v", err)
	}
}

func TestRenewalWithAClockThatIsAhead(t *testing.T) {
	d := provided(t, time.Now())
	must(d.Renew(time.Now().AddDate(12, 0, 0)))
	if err := verify(d.Cert(Peer), must(certfile.Certificates(d.CA(Peer))), "", time.Now()); err != nil {
		t.Error(err)
	}
}
