# `twok leader` beside the container of a StatefulSet of three or five etcd members. Set the image.
# Settings are the keys of the ConfigMap twok-leader, which may be missing. With TLS, add the mounts
# of etcd's certificates. docs/leader.md#kubernetes
#
#   kubectl patch statefulset etcd --patch-file pod.yaml
spec:
  template:
    spec:
      containers:
        - name: etcd # stays the first container
        - name: twok-leader
          image: localhost/twok:dev
          imagePullPolicy: IfNotPresent
          args: [leader]
          env:
            - {name: TWOK_HEALTH_LISTEN, value: ":7381"}
            - {name: TWOK_CONFIG_DIR, value: /etc/twok/leader}
          ports:
            - {name: twok-leader, containerPort: 7381}
          # No readiness probe, because it would take a working etcd out of its Service.
          livenessProbe:
            httpGet: {path: /livez, port: 7381}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {cpu: 200m, memory: 128Mi} # a quota may refuse a pod without them
          volumeMounts:
            - {name: twok-leader, mountPath: /etc/twok/leader}
          # For the Pod Security level restricted. If the pod has runAsUser: 0, give 65532 here.
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - name: twok-leader
          configMap: {name: twok-leader, optional: true}
