package machines

import "testing"

// A unit stands in where a platform has a kubelet or a service manager of its own.
const likeKubelet = "Restart=always\nRestartSec=1"

var (
	kubeadm = setup{name: "kubeadm", minor: "3.6", runner: "supervise", user: "root", service: likeKubelet,
		settings: ofMember + mutualTLS + `snapshot-count=10000 listen-metrics-urls=http://127.0.0.1:2381
			feature-gates=InitialCorruptCheck=true`,
		certs: usualCerts, taken: "https://{ip}:2380 /etc/etcd/server.key --peer-trusted-ca-file"}

	debian = setup{name: "Debian", minor: "3.5", source: "environment",
		service: "Type=notify\nRestart=on-abnormal",
		settings: ofMember + `data-dir=/var/lib/etcd/default
			listen-client-urls=http://localhost:2379,http://{ip}:2379
			advertise-client-urls=http://localhost:2379,http://{ip}:2379`,
		taken: "ETCD_LISTEN_PEER_URLS"}

	// k0s has the changes of docs/limits.md#k0s.
	k0s = setup{name: "k0s", minor: "3.6", source: "environment", ownsEtcd: true,
		prepare:  "cp /bin/sh /usr/local/bin/k0s",
		service:  "Restart=always\nExecStart=\nExecStart=/usr/local/bin/k0s -c 'while :; do etcd; sleep 5; done'",
		settings: ofMember + mutualTLS + `tls-min-version=TLS1.2 enable-pprof=false`,
		certs:    "server=ca,127.0.0.1,localhost,{ip} peer=ca,{ip}", taken: "https://{ip}:2380"}

	// milvus has a bridge with published ports. Its compose file has no restart policy.
	milvus = setup{name: "Milvus", minor: "3.5", runner: "container", user: "root", takeover: "restart",
		docker:   "-p 2379:2379 -p 2380:2380 -v /srv/volumes/etcd:/etcd -e ETCD_SNAPSHOT_COUNT=50000",
		settings: ofMember + everywhere + "data-dir=/etcd"}

	// compose has the shipped settings.
	compose = setup{name: "compose", minor: "3.6", runner: "compose", hosts: "names"}
)

var platforms = []setup{
	kubeadm, debian, milvus, compose, k0s,
	{name: "Pigsty", minor: "3.5", source: "file", login: "simple", takeover: "restart",
		service: "Type=notify\nRestart=on-failure\nRestartSec=5\nTimeoutStartSec=60\nWorkingDirectory=" + dataDir,
		settings: ofMember + withTLS + `peer-cert-file=/etc/etcd/server.crt peer-key-file=/etc/etcd/server.key
			initial-cluster-state=new quota-backend-bytes=17179869184
			auto-compaction-mode=periodic auto-compaction-retention=24h`,
		certs: usualCerts, taken: "/etc/etcd/etcd.conf"},
	// The v2 API exists only in 3.5, and has a login of its own, so it is no dimension of the matrix.
	{name: "Patroni with the v2 API", minor: "3.5", source: "environment", usesV2: true,
		settings: ofMember + "enable-v2=true", taken: "ETCD_LISTEN_PEER_URLS"},
	{name: "Kubespray", minor: "3.5", source: "environment", user: "root",
		service: "Type=notify\nNotifyAccess=all\nRestart=always\nRestartSec=10s",
		prepare: "chown -R etcd /etc/etcd; chmod 700 /etc/etcd; chmod 640 /etc/default/etcd",
		settings: ofMember + mutualTLS + `proxy=off election-timeout=5000 heartbeat-interval=250
			peer-client-cert-auth=True`,
		certs: usualCerts, taken: "5s ETCD_ELECTION_TIMEOUT ETCD_PEER_KEY_FILE"},
	{name: "Debian with host names", minor: "3.6", hosts: "names", service: debian.service,
		prepare:  "sed -i 's/^{ip} /127.0.1.1 /' /etc/hosts",
		settings: ofMember + everywhere + mutualTLS,
		certs:    "server=ca,{host} peer=ca,{host}", taken: "https://{host}:2380"},
	{name: "RKE2", minor: "3.6", source: "file", user: "root", promotes: true,
		service: likeKubelet + "\nEnvironment=ETCD_DATA_DIR=/ignored/beside/a/file",
		settings: ofMember + mutualTLS + `listen-client-http-urls=https://127.0.0.1:2382
			listen-peer-urls=https://127.0.0.1:2380,https://{ip}:2380 election-timeout=5000
			heartbeat-interval=500 peer-trusted-ca-file=/etc/etcd/peer-ca.crt`,
		certs: "server=ca,127.0.0.1,{ip} peer=peer-ca,127.0.0.1,{ip}",
		taken: "/etc/etcd/peer-ca.crt /etc/etcd/etcd.conf 5s"},
	{name: "Talos", minor: "3.6", service: "Restart=always\nRestartSec=5",
		settings: ofMember + mutualTLS + `auto-tls=false peer-auto-tls=false
			listen-client-urls=https://[::]:2379 listen-peer-urls=https://[::]:2380`,
		certs: "server=ca,127.0.0.1,{ip} peer=ca,{ip}", taken: "https://127.0.0.1:2379 https://{ip}:2380"},
	// Each member also advertises the Service, which leads to either.
	{name: "Bitnami", minor: "3.7", source: "environment", hosts: "names", login: "jwt",
		service: likeKubelet, prepare: "echo {ip} service >>/etc/hosts",
		settings: ofMember + everywhere + `advertise-client-urls=http://{host}:2379,http://service:2379
			auth-token=jwt,priv-key=/etc/etcd/jwt.key,sign-method=ES256,ttl=10m`},
	{name: "peer-auto-tls and only 0.0.0.0 advertised", minor: "3.7",
		settings: ofMember + everywhere + `advertise-client-urls=http://0.0.0.0:2379 peer-auto-tls=true
			initial-cluster=a=https://{a}:2380,b=https://{b}:2380
			listen-peer-urls=https://{ip}:2380 initial-advertise-peer-urls=https://{ip}:2380`,
		taken: "--peer-auto-tls WARNING"},
	{name: "relative paths and a dead first address", minor: "3.7", runner: "supervise",
		service: likeKubelet + "\nWorkingDirectory=/var/lib/etcd",
		prepare: "ln -s data /var/lib/etcd/link; ip route add fd00:8::/64 dev eth0", // nobody answers there
		settings: ofMember + `data-dir=link advertise-client-urls=http://[fd00:8::{name}]:2379,http://{ip}:2379
			initial-advertise-peer-urls=http://[fd00:8::{name}]:2380,http://{ip}:2380
			initial-cluster=a=http://{a}:2380,b=http://{b}:2380,a=http://[fd00:8::a]:2380,b=http://[fd00:8::b]:2380`},
}

// Rules: P11, P12, P14.
func TestPlatforms(t *testing.T) {
	t.Parallel()
	for _, s := range platforms {
		t.Run(s.name, func(t *testing.T) { with(t, s, (*platform).live) })
	}
}
