# Where the agents find the arbiter.
apiVersion: v1
kind: Service
metadata:
  name: twok-arbiter
spec:
  selector: {app.kubernetes.io/name: twok-arbiter}
  # With a failed disk the pod is not ready. It must still serve reads, and say why it takes no write.
  publishNotReadyAddresses: true
  ports:
    - {name: arbiter, port: 7379}
---
# One process serves a directory: never more than one replica.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: twok-arbiter
  labels: {app.kubernetes.io/name: twok-arbiter}
spec:
  serviceName: twok-arbiter
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: twok-arbiter}
  template:
    metadata:
      labels: {app.kubernetes.io/name: twok-arbiter}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: twok
          image: localhost/twok:dev
          imagePullPolicy: IfNotPresent
          args:
            - arbiter
            - serve
            - --listen=0.0.0.0:7379
            - --dir=/var/lib/twok-arbiter/records
            - --cert=/etc/twok/arbiter/cert.pem
            - --key=/etc/twok/arbiter/key.pem
            - --tokens-file=/etc/twok/arbiter/token
          ports:
            - {name: arbiter, containerPort: 7379}
          readinessProbe:
            httpGet: {scheme: HTTPS, path: /healthz, port: 7379}
          volumeMounts:
            - {name: data, mountPath: /var/lib/twok-arbiter}
            - {name: arbiter, mountPath: /etc/twok/arbiter, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
      volumes:
        - name: arbiter
          secret: {secretName: twok-arbiter, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        # Enough for the records, and for 900 MB of backups. Enlarge the claim for more.
        resources: {requests: {storage: 1Gi}}
