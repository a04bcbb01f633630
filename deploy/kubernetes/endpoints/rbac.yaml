# All that a publisher may do. It may delete nothing: `twok endpoints --remove` is for an
# administrator.
apiVersion: v1
kind: ServiceAccount
metadata: {name: twok-endpoints, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: twok-endpoints, namespace: default}
rules:
  # The slices are named after the nodes. RBAC cannot limit list and create to names.
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, create, update]}
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [kubernetes]
    # In an IPv6 cluster, the last apiserver that reconciles leaves it behind as an empty IPv4 slice.
    verbs: [get, delete]
  - {apiGroups: [""], resources: [endpoints], verbs: [create]}
  - {apiGroups: [""], resources: [endpoints], resourceNames: [kubernetes], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: twok-endpoints, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: twok-endpoints}
subjects: [{kind: ServiceAccount, name: twok-endpoints, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: twok-endpoints, namespace: kube-system}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list]} # of the apiservers
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: twok-endpoints, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: twok-endpoints}
subjects: [{kind: ServiceAccount, name: twok-endpoints, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: twok-endpoints}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]} # the own node's zone and address
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [calico-node], verbs: [get]} # docs/endpoints.md#calico
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: twok-endpoints}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: twok-endpoints}
subjects: [{kind: ServiceAccount, name: twok-endpoints, namespace: kube-system}]
