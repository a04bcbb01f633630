# `twok leader` for the stacked etcd of three or five kubeadm nodes. Set the image, and copy this
# file to /etc/kubernetes/manifests/twok-leader.yaml on each of them. Further settings, such as
# weight, are files in /etc/twok/leader. docs/leader.md#kubernetes
apiVersion: v1
kind: Pod
metadata:
  name: twok-leader
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000 # the kubelet does not look the class up for a static pod
  securityContext: # root without any capability, because only root may read kubeadm's keys
    runAsUser: 0
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: twok-leader
      image: localhost/twok:dev
      imagePullPolicy: IfNotPresent
      args: [leader]
      env:
        # The address that kubeadm advertises. Write it here if the kubelet has another --node-ip.
        - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
        - {name: TWOK_CONFIG_DIR, value: /etc/twok/leader}
        - {name: TWOK_HEALTH_LISTEN, value: "127.0.0.1:7381"} # ":7381" lets Prometheus reach it
        - {name: TWOK_CLIENT_URL, value: "https://[$(NODE_IP)]:2379"}
        - {name: TWOK_CLIENT_CERT, value: /etc/kubernetes/pki/etcd/healthcheck-client.crt}
        - {name: TWOK_CLIENT_KEY, value: /etc/kubernetes/pki/etcd/healthcheck-client.key}
        - {name: TWOK_CLIENT_CA, value: /etc/kubernetes/pki/etcd/ca.crt}
        - {name: TWOK_PEER_URL, value: "https://[$(NODE_IP)]:2380"}
        - {name: TWOK_PEER_CERT, value: /etc/kubernetes/pki/etcd/peer.crt}
        - {name: TWOK_PEER_KEY, value: /etc/kubernetes/pki/etcd/peer.key}
        - {name: TWOK_PEER_CA, value: /etc/kubernetes/pki/etcd/ca.crt}
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 7381}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
      volumeMounts:
        - {name: certificates, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
        - {name: settings, mountPath: /etc/twok/leader, readOnly: true}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
  volumes:
    - {name: certificates, hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}}
    - {name: settings, hostPath: {path: /etc/twok/leader, type: DirectoryOrCreate}}
