# The members etcd-0 and etcd-1. Set the topology key, the storage and the resources for your
# cluster.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels: {app.kubernetes.io/name: etcd-pair}
spec:
  serviceName: etcd-peers
  # Never more. With 1, etcd-0 takes over. With 2 again, etcd-1 rejoins.
  replicas: 2
  podManagementPolicy: Parallel # a new pair begins when both members are there
  minReadySeconds: 10 # a rolling restart gives the pair time to be protected again
  selector:
    matchLabels: {app.kubernetes.io/name: etcd-pair}
  template:
    metadata:
      labels: {app.kubernetes.io/name: etcd-pair}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would be settings of etcd: ETCD_PORT and others
      terminationGracePeriodSeconds: 90 # a failover that is under way is completed first
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname # for two zones: topology.kubernetes.io/zone
              labelSelector:
                matchLabels: {app.kubernetes.io/name: etcd-pair}
      # A node behind a partition keeps its member, which rejoins when the partition heals.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute}
      initContainers:
        # Puts the program where etcd's container can run it: etcd's image stays as it is.
        - name: twok
          image: localhost/twok:dev
          imagePullPolicy: IfNotPresent
          args: [install, /twok/twok]
          volumeMounts:
            - {name: twok, mountPath: /twok}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 128Mi}
      containers:
        # The agent runs etcd and restarts it, so the kubelet's back-off delays no failover.
        - name: etcd
          image: localhost/etcd:3.6.16
          imagePullPolicy: IfNotPresent
          command: [/twok/twok, agent, --, etcd]
          env: # $(NAME) works only below the line of NAME
            - {name: SCHEME, value: https}
            - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ETCD_DATA_DIR, value: /var/lib/etcd/data}
            - {name: ETCD_LISTEN_PEER_URLS, value: "$(SCHEME)://0.0.0.0:2380"}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "$(SCHEME)://0.0.0.0:2379"}
            - name: ETCD_INITIAL_ADVERTISE_PEER_URLS
              value: $(SCHEME)://$(ETCD_NAME).etcd-peers:2380
            - name: ETCD_ADVERTISE_CLIENT_URLS
              value: $(SCHEME)://$(ETCD_NAME).etcd-peers:2379
            - name: ETCD_INITIAL_CLUSTER
              value: "etcd-0=$(SCHEME)://etcd-0.etcd-peers:2380,\
                etcd-1=$(SCHEME)://etcd-1.etcd-peers:2380"
            # Pairs in two namespaces have the same names. The token makes them two clusters.
            - name: ETCD_INITIAL_CLUSTER_TOKEN
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # etcd, etcdctl and the agent use the same certificate.
            - {name: ETCD_CERT_FILE, value: /etc/etcd/tls/tls.crt}
            - {name: ETCD_KEY_FILE, value: /etc/etcd/tls/tls.key}
            - {name: ETCD_TRUSTED_CA_FILE, value: /etc/etcd/tls/ca.crt}
            - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_PEER_CERT_FILE, value: /etc/etcd/tls/tls.crt}
            - {name: ETCD_PEER_KEY_FILE, value: /etc/etcd/tls/tls.key}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/etcd/tls/ca.crt}
            - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCDCTL_CERT, value: /etc/etcd/tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/etcd/tls/tls.key}
            - {name: ETCDCTL_CACERT, value: /etc/etcd/tls/ca.crt}
            - {name: TWOK_CLIENT_CERT, value: /etc/etcd/tls/tls.crt}
            - {name: TWOK_CLIENT_KEY, value: /etc/etcd/tls/tls.key}
            - {name: TWOK_CLIENT_CA, value: /etc/etcd/tls/ca.crt}
            - {name: TWOK_PEER_CERT, value: /etc/etcd/tls/tls.crt}
            - {name: TWOK_PEER_KEY, value: /etc/etcd/tls/tls.key}
            - {name: TWOK_PEER_CA, value: /etc/etcd/tls/ca.crt}
            - {name: TWOK_DATA_DIR, value: /var/lib/etcd/data}
            - {name: TWOK_CLIENT_URL, value: "$(SCHEME)://127.0.0.1:2379"}
            - {name: TWOK_PEER_URL, value: "$(SCHEME)://127.0.0.1:2380"}
            - {name: TWOK_HEALTH_LISTEN, value: "0.0.0.0:7380"}
            - {name: TWOK_CONFIG_DIR, value: /etc/twok/settings}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: health, containerPort: 7380}
          # A member that cannot serve clients leaves the Service etcd. There is no liveness probe:
          # a restart helps no member that waits for its link, and the agent restarts etcd itself.
          readinessProbe:
            httpGet: {path: /readyz, port: 7380}
            periodSeconds: 1
            timeoutSeconds: 1
            failureThreshold: 1
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: twok, mountPath: /twok, readOnly: true}
            - {name: settings, mountPath: /etc/twok/settings, readOnly: true}
            - {name: arbiter, mountPath: /etc/twok/arbiter, readOnly: true}
            - {name: tls, mountPath: /etc/etcd/tls, readOnly: true}
          securityContext: *restricted
          resources:
            requests: {cpu: 200m, memory: 512Mi}
            limits: {memory: 4Gi} # etcd's database may have 2 GiB, and is mapped into memory
      volumes:
        - name: twok
          emptyDir: {}
        - name: settings
          configMap: {name: twok}
        - name: arbiter
          secret: {secretName: twok-arbiter, defaultMode: 0440}
        - name: tls
          secret: {secretName: etcd-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
