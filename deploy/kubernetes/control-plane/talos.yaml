# NOT RUN YET, written by Talos' documentation. twok for the etcd of a control plane of two Talos
# nodes: a patch for the machine configuration of both. Talos goes on running etcd, and the agent
# signals it. Set the image, the arbiter and its secrets. The arbiter must not stand on this
# cluster.
machine:
  files:
    - path: /var/twok/settings/arbiter
      op: create
      permissions: 0o444
      content: https://arbiter.example:7379/control-plane
    - {path: /var/twok/settings/mode, op: create, permissions: 0o444, content: observe}
    - {path: /var/twok/settings/claim-after, op: create, permissions: 0o444, content: 5s}
    - {path: /var/twok/token, op: create, permissions: 0o444, content: TOKEN}
    - {path: /var/twok/cert.pem, op: create, permissions: 0o444, content: CERTIFICATE}
  pods:
    - apiVersion: v1
      kind: Pod
      metadata:
        name: twok
        namespace: kube-system
      spec:
        hostNetwork: true
        hostPID: true # the agent finds etcd by its open files
        priorityClassName: system-node-critical
        securityContext: # etcd's user
          runAsUser: 60
          runAsGroup: 60
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: twok
            image: localhost/twok:dev
            args: [agent]
            env:
              - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
              - {name: TWOK_CONFIG_DIR, value: /etc/twok/settings}
              - {name: TWOK_DATA_DIR, value: /var/lib/etcd}
              - {name: TWOK_HEALTH_LISTEN, value: ":7380"}
              - {name: TWOK_CLIENT_URL, value: "https://127.0.0.1:2379"}
              - {name: TWOK_CLIENT_CERT, value: /system/secrets/etcd/admin.crt}
              - {name: TWOK_CLIENT_KEY, value: /system/secrets/etcd/admin.key}
              - {name: TWOK_CLIENT_CA, value: /system/secrets/etcd/ca.crt}
              - {name: TWOK_PEER_URL, value: "https://$(NODE_IP):2380"}
              - {name: TWOK_PEER_CERT, value: /system/secrets/etcd/peer.crt}
              - {name: TWOK_PEER_KEY, value: /system/secrets/etcd/peer.key}
              - {name: TWOK_PEER_CA, value: /system/secrets/etcd/ca.crt}
              - {name: TWOK_ARBITER_TOKEN_FILE, value: /etc/twok/token}
              - {name: TWOK_ARBITER_CA_FILE, value: /etc/twok/cert.pem}
            livenessProbe:
              httpGet: {host: 127.0.0.1, path: /livez, port: 7380}
            volumeMounts:
              - {name: data, mountPath: /var/lib/etcd}
              - {name: certificates, mountPath: /system/secrets/etcd, readOnly: true}
              - {name: settings, mountPath: /etc/twok, readOnly: true}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
        volumes:
          - {name: data, hostPath: {path: /var/lib/etcd}}
          - {name: certificates, hostPath: {path: /system/secrets/etcd}}
          - {name: settings, hostPath: {path: /var/twok}}
