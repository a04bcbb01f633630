# NOT RUN ON TALOS. twok for the etcd of a control plane of two Talos nodes: a patch for the machine
# configuration of both. Talos runs etcd, and the agent takes its URLs and certificates from that
# process. Set the image, the arbiter and its CA. docs/watcher.md#talos
#
# The arbiter must not depend on this cluster. It knows the agents by a certificate of etcd's CA, so
# the pod holds no secret:
#
#   talosctl -n NODE read /system/secrets/etcd/ca.crt > etcd-ca.crt
#   twok service install arbiter --host arbiter.example --client-ca etcd-ca.crt
#
# Apply this patch once, because a second time adds a second pod. Make later changes with
# `talosctl edit machineconfig`, one node at a time. They restart the agent, and need no reboot.
machine:
  pods:
    - apiVersion: v1
      kind: Pod
      metadata:
        name: twok
        namespace: kube-system
        labels: {app.kubernetes.io/name: twok-agent}
        # The kubelet makes files of these. Everybody who may read pods here sees them.
        annotations:
          arbiter-ca: | # the arbiter's /etc/twok-arbiter/ca.pem
            -----BEGIN CERTIFICATE-----
            REPLACE
            -----END CERTIFICATE-----
      spec:
        hostNetwork: true
        hostPID: true # the agent finds etcd by its open files
        priorityClassName: system-node-critical
        priority: 2000001000 # the kubelet does not look the class up for a static pod
        securityContext: # etcd's user
          runAsUser: 60
          runAsGroup: 60
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: twok
            image: localhost/twok:dev
            args: [agent]
            env:
              - {name: TWOK_MODE, value: observe} # enforce, when both agents pass their checks
              - {name: TWOK_CLAIM_AFTER, value: 3s}
              # When etcd exits, Talos stops the apiserver, controller manager and scheduler.
              - {name: TWOK_TAKEOVER, value: live}
              - {name: TWOK_DATA_DIR, value: /var/lib/etcd}
              - {name: TWOK_HEALTH_LISTEN, value: "127.0.0.1:7380"} # ":7380" lets Prometheus reach it
              - {name: TWOK_ARBITER, value: "https://arbiter.example:7379/control-plane"}
              # Encrypted backups on that server. Their key is /var/lib/etcd/twok-backup.key: save it
              # elsewhere, with `talosctl read`.
              # - {name: TWOK_BACKUP, value: "$(TWOK_ARBITER)"}
              - {name: TWOK_ARBITER_CA_FILE, value: /etc/twok/ca.pem}
              - {name: TWOK_ARBITER_CERT_FILE, value: /system/secrets/etcd/admin.crt}
              - {name: TWOK_ARBITER_KEY_FILE, value: /system/secrets/etcd/admin.key}
            ports: [{name: health, containerPort: 7380}] # for a PodMonitor
            livenessProbe:
              httpGet: {host: 127.0.0.1, path: /livez, port: 7380}
            volumeMounts: # etcd's files have the same paths as in etcd's container
              - {name: data, mountPath: /var/lib/etcd}
              - {name: certificates, mountPath: /system/secrets/etcd, readOnly: true}
              - {name: arbiter, mountPath: /etc/twok, readOnly: true}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
        volumes:
          - {name: data, hostPath: {path: /var/lib/etcd}}
          - {name: certificates, hostPath: {path: /system/secrets/etcd}}
          - name: arbiter
            downwardAPI:
              items:
                - {path: ca.pem, fieldRef: {fieldPath: "metadata.annotations['arbiter-ca']"}}
