apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  template:
    spec:
      containers:
        - name: etcd
          env:
            - {name: SCHEME, value: http}
            - {name: ETCD_CERT_FILE, $patch: delete}
            - {name: ETCD_KEY_FILE, $patch: delete}
            - {name: ETCD_TRUSTED_CA_FILE, $patch: delete}
            - {name: ETCD_CLIENT_CERT_AUTH, $patch: delete}
            - {name: ETCD_PEER_CERT_FILE, $patch: delete}
            - {name: ETCD_PEER_KEY_FILE, $patch: delete}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, $patch: delete}
            - {name: ETCD_PEER_CLIENT_CERT_AUTH, $patch: delete}
            - {name: ETCDCTL_CERT, $patch: delete}
            - {name: ETCDCTL_KEY, $patch: delete}
            - {name: ETCDCTL_CACERT, $patch: delete}
            - {name: TWOK_CLIENT_CERT, $patch: delete}
            - {name: TWOK_CLIENT_KEY, $patch: delete}
            - {name: TWOK_CLIENT_CA, $patch: delete}
            - {name: TWOK_PEER_CERT, $patch: delete}
            - {name: TWOK_PEER_KEY, $patch: delete}
            - {name: TWOK_PEER_CA, $patch: delete}
          volumeMounts:
            - {mountPath: /etc/etcd/tls, $patch: delete}
      volumes:
        - {name: tls, $patch: delete}
