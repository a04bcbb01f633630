# A pair whose arbiter is a ConfigMap of ANOTHER cluster at a third place, set up as
# docs/arbiters/configmap.md says. Set namespace and name below. The Secret has a kubeconfig of the
# service account, with certificate and token inside:
#
#   kubectl create secret generic twok-arbiter --from-file=kubeconfig
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
patches:
  - patch: |
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: twok}
      data:
        arbiter: configmap://twok/pair
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: etcd}
      spec:
        template:
          spec:
            containers:
              - name: etcd
                env:
                  - {name: KUBECONFIG, value: /etc/twok/arbiter/kubeconfig}
                  - {name: TWOK_PRIVATE_VARIABLES, value: "KUBECONFIG"}
