# Adds twok to the pods that an operator makes for etcd, by their label twok=guard. Kubernetes 1.36
# or later. In 1.34 and 1.35 the policy's API is v1beta1, behind a feature gate and --runtime-config:
# use ../operator-v1beta1 there. docs/pods.md#an-operator says what the pods' namespace needs,
# and how an operator must not treat a pair.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - policy.yaml
