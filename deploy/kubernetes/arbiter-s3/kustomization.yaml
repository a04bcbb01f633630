# A pair whose arbiter is an object in S3, or in a store that speaks its protocol
# (docs/arbiters/s3.md). Set bucket and region below. The Secret has the keys, as a credentials file
# of the AWS SDK:
#
#   kubectl create secret generic twok-arbiter --from-file=credentials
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
        arbiter: s3://my-bucket/pairs/etcd?region=eu-central-1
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
                  - {name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/twok/arbiter/credentials}
                  - {name: TWOK_PRIVATE_VARIABLES, value: "AWS_*"}
