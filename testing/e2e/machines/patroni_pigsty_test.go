package machines

import "twok/testing/lab"

// Pigsty's etcd asks for certificates, which have common names, and knows its users by passwords.
const (
	pigstyFlags = "--cert-file /etc/etcd/server.crt --key-file /etc/etcd/server.key " +
		"--trusted-ca-file /etc/etcd/ca.crt --peer-cert-file /etc/etcd/server.crt " +
		"--peer-key-file /etc/etcd/server.key --peer-trusted-ca-file /etc/etcd/ca.crt"
	pigstyClient = `  protocol: https
  cacert: /etc/etcd/ca.crt
  cert: /pg/cert/server.crt
  key: /pg/cert/server.key
  username: test
  password: of-patroni
`
)

func (s *sites) putCertificates() {
	ca := lab.NewCA("pigsty-ca")
	for _, m := range []*lab.Machine{s.a, s.b} {
		names := lab.ValidAt("127.0.0.1", m.Name+".example", s.net.Host(m.Name))
		for path, c := range map[string]lab.Certificate{"/etc/etcd/ca": ca,
			"/etc/etcd/server": ca.Issue("etcd-"+m.Name, names), "/pg/cert/server": ca.Issue("pg-" + m.Name)} {
			cert, key := c.PEM()
			m.Put(path+".crt", cert, 0o644)
			m.Put(path+".key", key, 0o644)
		}
		m.Put("/etc/etcd/etcd.pass", []byte("Etcd.Root\n"), 0o640)
	}
}

func (s *sites) enableAuthentication() {
	s.a.Run(`export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=/etc/etcd/ca.crt
		export ETCDCTL_CERT=/etc/etcd/server.crt ETCDCTL_KEY=/etc/etcd/server.key
		etcdctl user add root:Etcd.Root
		etcdctl user add test:of-patroni
		etcdctl role add test
		etcdctl role grant-permission test --prefix readwrite /service/test/
		etcdctl user grant-role test test
		etcdctl auth enable`)
}
