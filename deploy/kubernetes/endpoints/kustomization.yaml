# `twok endpoints` on each control-plane node. docs/endpoints.md has the steps, whose order matters.
# Your own kustomization says where your nodes find the image:
#
#   images:
#     - {name: localhost/twok, newName: registry.example/twok, newTag: "1"} # by `make image`
#
# Do not set a namespace there. The two Roles are in two different ones.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - daemonset.yaml
