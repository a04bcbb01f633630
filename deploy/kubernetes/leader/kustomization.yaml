# Adds `twok leader` as a sidecar to etcd's pods, by their label twok=leader. Kubernetes 1.36 or
# later; in 1.34 and 1.35 use ../leader-v1beta1. docs/leader.md#kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - policy.yaml
