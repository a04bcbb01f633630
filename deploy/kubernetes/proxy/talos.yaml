# NOT RUN ON TALOS; only the pod is tested, under another kubelet. A patch for the machine
# configuration of each node, if that was generated for Talos 1.13 or older. One that has the
# document KubeClusterConfig needs talos-1.14.yaml. Set the image, the servers, and the former
# endpoint in three places. Try it on a worker first. docs/watcher.md#talos
#
# Kubelets use the cluster's endpoint when KubePrism is off, so the proxy takes the place of both.
cluster:
  controlPlane:
    endpoint: https://localhost:7445
  apiServer:
    # The certificate names the endpoint's host. Keep the former one, for clients that still use it.
    certSANs: [former-endpoint.example]
    # Both follow the endpoint otherwise. Keep its former value, so that tokens stay valid.
    extraArgs:
      service-account-issuer: https://former-endpoint.example:6443
      api-audiences: https://former-endpoint.example:6443
machine:
  features:
    kubePrism: {enabled: false}
  pods:
    - apiVersion: v1
      kind: Pod
      metadata:
        name: twok-proxy
        namespace: kube-system
        labels: {app.kubernetes.io/name: twok-proxy}
      spec:
        hostNetwork: true
        dnsPolicy: Default # the cluster's DNS needs an apiserver
        priorityClassName: system-node-critical
        priority: 2000001000 # the kubelet does not look the class up for a static pod
        securityContext:
          runAsUser: 0 # only root may read the kubelet's key
          seccompProfile: {type: RuntimeDefault}
        containers:
          - name: proxy
            image: localhost/twok:dev
            imagePullPolicy: IfNotPresent
            args:
              - proxy
              - --servers=cp-a.example:6443,cp-b.example:6443,cp-c.example:6443
              - --listen=127.0.0.1:7445
              - --health-listen=127.0.0.1:7446 # :7446 lets Prometheus reach it
              - --cert=/var/lib/kubelet/pki/kubelet-client-current.pem
              - --ca=/etc/kubernetes/pki/ca.crt
              - --server-name=kubernetes
              - --discover
            resources:
              requests: {cpu: 50m, memory: 32Mi}
            ports: [{name: health, containerPort: 7446}] # for a PodMonitor
            livenessProbe:
              httpGet: {host: 127.0.0.1, path: /livez, port: 7446}
              timeoutSeconds: 10
            volumeMounts:
              - {name: kubelet-pki, mountPath: /var/lib/kubelet/pki, readOnly: true}
              - {name: ca, mountPath: /etc/kubernetes/pki/ca.crt, readOnly: true}
              - {name: state, mountPath: /var/lib/twok-proxy}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
        volumes:
          # The directory, because the kubelet writes its certificate later and replaces it.
          - {name: kubelet-pki, hostPath: {path: /var/lib/kubelet/pki, type: DirectoryOrCreate}}
          # Restart the pod when this file is replaced.
          - {name: ca, hostPath: {path: /etc/kubernetes/pki/ca.crt, type: File}}
          - {name: state, hostPath: {path: /var/lib/twok-proxy, type: DirectoryOrCreate}}
