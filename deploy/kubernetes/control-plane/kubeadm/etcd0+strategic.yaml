# twok for the etcd of a control plane of two nodes: the first of two patches for kubeadm. The agent
# runs etcd in etcd's own container, with the command that kubeadm made. docs/pods.md has the
# steps. Set the image, and the variables of your arbiter. The settings and secrets are files in
# /etc/twok. A file settings/backup with the same URL as settings/arbiter turns backups on.
#
# THE ARBITER MUST NOT DEPEND ON THIS CLUSTER: without its etcd this cluster answers nothing.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  initContainers:
    - name: twok
      image: localhost/twok:dev
      imagePullPolicy: IfNotPresent
      args: [install, /twok/twok]
      volumeMounts:
        - {name: twok, mountPath: /twok}
  containers:
    - name: etcd
      env:
        - {name: TWOK_CONFIG_DIR, value: /etc/twok/settings}
        - {name: TWOK_DATA_DIR, value: /var/lib/etcd}
        - {name: TWOK_HEALTH_LISTEN, value: "127.0.0.1:7380"} # ":7380" lets Prometheus reach it
        - {name: TWOK_CLIENT_CERT, value: /etc/kubernetes/pki/etcd/healthcheck-client.crt}
        - {name: TWOK_CLIENT_KEY, value: /etc/kubernetes/pki/etcd/healthcheck-client.key}
        - {name: TWOK_CLIENT_CA, value: /etc/kubernetes/pki/etcd/ca.crt}
        - {name: TWOK_PEER_CERT, value: /etc/kubernetes/pki/etcd/peer.crt}
        - {name: TWOK_PEER_KEY, value: /etc/kubernetes/pki/etcd/peer.key}
        - {name: TWOK_PEER_CA, value: /etc/kubernetes/pki/etcd/ca.crt}
        # For `twok arbiter serve`. docs/arbiters has those of the other stores.
        - {name: TWOK_ARBITER_TOKEN_FILE, value: /etc/twok/token}
        - {name: TWOK_ARBITER_CA_FILE, value: /etc/twok/ca.pem}
      # A restart helps no member that waits for its link, so these two ask the agent and not etcd.
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 7380, scheme: HTTP}
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 7380, scheme: HTTP}
      volumeMounts:
        - {name: twok, mountPath: /twok, readOnly: true}
        - {name: twok-settings, mountPath: /etc/twok, readOnly: true}
  volumes:
    - name: twok
      emptyDir: {}
    - name: twok-settings
      hostPath: {path: /etc/twok, type: Directory}
