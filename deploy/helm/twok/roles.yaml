# All that each ServiceAccount may do: in the whole cluster, and by namespace.

# The watcher of a control-plane node.
twok-node-loss:
  cluster:
    - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
    - {apiGroups: [""], resources: [nodes/status, pods/status], verbs: [patch]}
    - {apiGroups: [""], resources: [pods], verbs: [list, create, delete]}
    - {apiGroups: [""], resources: [namespaces, services, persistentvolumeclaims, persistentvolumes], verbs: [list]}
    - {apiGroups: [apps], resources: [replicasets], verbs: [get, list]}
    - {apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: [list]}
    - {apiGroups: [storage.k8s.io], resources: [csidrivers], verbs: [list]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, patch]}
    - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list, patch]}
    - apiGroups: [admissionregistration.k8s.io]
      resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
      verbs: [list]
  default: &steering
    - {apiGroups: [""], resources: [services, endpoints], resourceNames: [kubernetes], verbs: [get]}
    - {apiGroups: [""], resources: [events], verbs: [create]}

# A policy keeps it to the heartbeat of its own Node.
twok-watch-worker:
  cluster:
    - {apiGroups: [""], resources: [nodes], verbs: [get]}
    - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
  default: *steering

# deploy/kubernetes/endpoints/rbac.yaml has the reasons.
twok-endpoints:
  cluster:
    - {apiGroups: [""], resources: [nodes], verbs: [get]}
    - {apiGroups: [apps], resources: [daemonsets], resourceNames: [calico-node], verbs: [get]}
  default:
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, create, update]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], resourceNames: [kubernetes], verbs: [get, delete]}
    - {apiGroups: [""], resources: [endpoints], verbs: [create]}
    - {apiGroups: [""], resources: [endpoints], resourceNames: [kubernetes], verbs: [get, update]}
  kube-system:
    - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list]}

# It exists only during helm uninstall.
twok-remove:
  cluster:
    - {apiGroups: [""], resources: [nodes], verbs: [list, patch]}
    - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
    - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
  default:
    - {apiGroups: [""], resources: [events], verbs: [deletecollection]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, update, delete]}
