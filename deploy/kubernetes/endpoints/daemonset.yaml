# Each key is a flag of `twok endpoints`. The publishers take a change without a restart.
apiVersion: v1
kind: ConfigMap
metadata: {name: twok-endpoints, namespace: kube-system}
data:
  mode: observe # or enforce
  server: https://127.0.0.1:7445 # twok proxy; never the Service kubernetes
  port: "6443" # or that of a proxy which listens on the node's address
  witness: "" # the name of the witness's node
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: twok-endpoints
  namespace: kube-system
  labels: {app.kubernetes.io/name: twok-endpoints}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: twok-endpoints}
  template:
    metadata:
      labels: {app.kubernetes.io/name: twok-endpoints}
    spec:
      nodeSelector: {node-role.kubernetes.io/control-plane: ""}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
      serviceAccountName: twok-endpoints
      hostNetwork: true # for the node's address and host name, and because the CNI needs the API
      dnsPolicy: Default
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: endpoints
          image: localhost/twok:dev
          imagePullPolicy: IfNotPresent
          args: [endpoints]
          env:
            - {name: TWOK_ENDPOINTS_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: TWOK_ENDPOINTS_CONFIG_DIR, value: /etc/twok/settings}
            - {name: TWOK_ENDPOINTS_HEALTH_LISTEN, value: "127.0.0.1:7382"} # ":7382" lets Prometheus reach it
          ports:
            - {name: health, containerPort: 7382}
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: 7382}
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /livez, port: 7382}
            timeoutSeconds: 10
          volumeMounts:
            - {name: settings, mountPath: /etc/twok/settings, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
      volumes:
        - name: settings
          configMap: {name: twok-endpoints}
