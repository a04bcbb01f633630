# The policy of ../leader for Kubernetes 1.34 and 1.35. ../operator-v1beta1 lists the flags that each
# kube-apiserver needs for it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../leader
patches:
  - target: {group: admissionregistration.k8s.io}
    patch: |
      - {op: replace, path: /apiVersion, value: admissionregistration.k8s.io/v1beta1}
