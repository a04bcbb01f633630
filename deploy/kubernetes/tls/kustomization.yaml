# Asks cert-manager for the Secret etcd-tls, which the members need. Set the issuer in
# certificate.yaml, and add this to your own kustomization:
#
#   components: [../deploy/kubernetes/tls]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - certificate.yaml
