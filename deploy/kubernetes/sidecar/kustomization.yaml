# twok beside etcd's container instead of inside it, for those who may not change etcd's command.
# The kubelet then restarts etcd at each rejoin, and at a takeover that is not live: at once the
# first time, and after 10 s, 20 s, up to 5 min when it happens again within ten minutes. Nothing
# keeps etcd from starting on an emptied volume, so never empty one while the other member does not
# lead alone. Add it as the last component:
#
#   components: [../deploy/kubernetes/sidecar]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pod.yaml
    target: {kind: StatefulSet, name: etcd}
