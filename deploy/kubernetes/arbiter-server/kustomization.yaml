# `twok arbiter serve` for a cluster at a THIRD place, which neither site's failure reaches. Both
# sites must reach its port 7379: put a load balancer or a node port before it. The Secret has a
# certificate for the name that the agents use, its key, and a token (docs/pods.md makes
# them):
#
#   kubectl create secret generic twok-arbiter \
#     --from-file=cert.pem --from-file=key.pem --from-file=token
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - arbiter.yaml
