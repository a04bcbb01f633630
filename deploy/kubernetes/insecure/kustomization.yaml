# etcd without TLS and without authentication: EVERY POD OF THE CLUSTER CAN READ AND WRITE IT, unless
# a NetworkPolicy prevents that. Add this to your own kustomization, before the sidecar:
#
#   components: [../deploy/kubernetes/insecure]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: statefulset.yaml
