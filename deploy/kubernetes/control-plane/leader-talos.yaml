# NOT RUN ON TALOS. `twok leader` for the etcd of three or five Talos nodes: a patch for the machine
# configuration of each. Set the image. docs/leader.md#kubernetes, docs/watcher.md#talos
machine:
  pods:
    - apiVersion: v1
      kind: Pod
      metadata:
        name: twok-leader
        namespace: kube-system
      spec:
        hostNetwork: true
        priorityClassName: system-node-critical
        priority: 2000001000 # the kubelet does not look the class up for a static pod
        securityContext: # etcd's user, who may read its keys
          runAsUser: 60
          runAsGroup: 60
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: twok-leader
            image: localhost/twok:dev
            args: [leader]
            env:
              - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
              - {name: TWOK_WEIGHT, value: "0"} # -1 at the witness
              - {name: TWOK_HEALTH_LISTEN, value: "127.0.0.1:7381"} # ":7381" lets Prometheus reach it
              - {name: TWOK_METRICS_PORT, value: "2383"} # from Talos 1.14 on; harmless before
              - {name: TWOK_CLIENT_URL, value: "https://127.0.0.1:2379"}
              - {name: TWOK_CLIENT_CERT, value: /system/secrets/etcd/admin.crt}
              - {name: TWOK_CLIENT_KEY, value: /system/secrets/etcd/admin.key}
              - {name: TWOK_CLIENT_CA, value: /system/secrets/etcd/ca.crt}
              - {name: TWOK_PEER_URL, value: "https://[$(NODE_IP)]:2380"}
              - {name: TWOK_PEER_CERT, value: /system/secrets/etcd/peer.crt}
              - {name: TWOK_PEER_KEY, value: /system/secrets/etcd/peer.key}
              - {name: TWOK_PEER_CA, value: /system/secrets/etcd/ca.crt}
            livenessProbe:
              httpGet: {host: 127.0.0.1, path: /livez, port: 7381}
            resources:
              requests: {cpu: 10m, memory: 32Mi}
            volumeMounts:
              - {name: certificates, mountPath: /system/secrets/etcd, readOnly: true}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
        volumes:
          - {name: certificates, hostPath: {path: /system/secrets/etcd}}
