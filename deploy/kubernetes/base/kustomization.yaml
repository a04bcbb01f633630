# Two etcd members with twok, without an arbiter: use one of the overlays ../arbiter-*, which name
# it. The members need the Secret etcd-tls, with tls.crt, tls.key and ca.crt. docs/pods.md has the
# steps. One pair fits into a namespace. Your own kustomization says where your nodes find the two
# images:
#
#   images:
#     - {name: localhost/twok, newName: registry.example/twok, newTag: "1"} # by `make image`
#     - {name: localhost/etcd, newName: registry.example/etcd, newTag: 3.6.16} # etcd's own
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - services.yaml
  - settings.yaml
  - disruption.yaml
