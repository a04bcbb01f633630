# Workloads as people write them, with no thought of twok.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: apps, labels: {twok/failover: stand-in}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: tight, labels: {twok/failover: stand-in}}}
- {apiVersion: v1, kind: ResourceQuota, metadata: {name: pods, namespace: tight}, spec: {hard: {pods: "1"}}}

# It may run anywhere.
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: apps}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web, namespace: apps, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {labels: {app: web}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# Its quota has no room for a second pod.
- {apiVersion: v1, kind: Service, metadata: {name: quota, namespace: tight}, spec: {selector: {app: quota}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: quota, namespace: tight, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: quota}}
    template:
      metadata: {labels: {app: quota}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# Nothing but its data ties it to its node.
- {apiVersion: v1, kind: Service, metadata: {name: hostpath, namespace: apps}, spec: {selector: {app: hostpath}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: hostpath, namespace: apps, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: hostpath}}
    template:
      metadata: {labels: {app: hostpath}}
      spec:
        volumes: [{name: data, hostPath: {path: /var/lib/hostpath}}]
        containers:
        - name: serve
          image: localhost/probe:1
          args: [keep, /data/id]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]

# Its data are in an emptyDir.
- {apiVersion: v1, kind: Service, metadata: {name: scratch, namespace: apps}, spec: {selector: {app: scratch}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: scratch, namespace: apps, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: scratch}}
    template:
      metadata: {labels: {app: scratch}}
      spec:
        volumes: [{name: data, emptyDir: {}}]
        containers:
        - name: serve
          image: localhost/probe:1
          args: [keep, /data/id]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]

# It gets a sidecar from an injector on its own node.
- {apiVersion: v1, kind: Service, metadata: {name: meshed, namespace: apps}, spec: {selector: {app: meshed}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: meshed, namespace: apps, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: meshed}}
    template:
      metadata: {labels: {app: meshed}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# It must not run twice.
- {apiVersion: v1, kind: Service, metadata: {name: once, namespace: apps}, spec: {selector: {app: once}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: once, namespace: apps, labels: {replicas: one}}
  spec:
    strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
    selector: {matchLabels: {app: once}}
    template:
      metadata: {labels: {app: once}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# Its image is only on b.
- {apiVersion: v1, kind: Service, metadata: {name: image, namespace: apps}, spec: {selector: {app: image}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: image, namespace: apps, labels: {replicas: one}}
  spec:
    selector: {matchLabels: {app: image}}
    template:
      metadata: {labels: {app: image}}
      spec:
        containers:
        - name: serve
          image: localhost/built-here:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# It has a replica on each node.
- {apiVersion: v1, kind: Service, metadata: {name: even, namespace: apps}, spec: {selector: {app: even}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: even, namespace: apps}
  spec:
    replicas: 2
    selector: {matchLabels: {app: even}}
    template:
      metadata: {labels: {app: even}}
      spec:
        topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: even}}}
        containers:
        - name: serve
          image: localhost/probe:1
          args: [serve]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}

# Its volume is a disk of b.
- {apiVersion: v1, kind: Service, metadata: {name: local, namespace: apps}, spec: {selector: {app: local}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: local, namespace: apps}
  spec:
    volumeClaimTemplates:
    - {metadata: {name: data}, spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
    selector: {matchLabels: {app: local}}
    template:
      metadata: {labels: {app: local}}
      spec:
        containers:
        - name: serve
          image: localhost/probe:1
          args: [keep, /data/id]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: local}
  spec:
    storageClassName: local
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOnce]
    local: {path: /var/lib/local-volume}
    nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [b]}]}]}}

# Nothing would create it again.
- {apiVersion: v1, kind: Service, metadata: {name: bare, namespace: apps}, spec: {selector: {app: bare}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: v1
  kind: Pod
  metadata: {name: bare, namespace: apps, labels: {app: bare}}
  spec:
    volumes: [{name: data, emptyDir: {}}]
    containers:
    - name: serve
      image: localhost/probe:1
      args: [keep, /data/id]
      readinessProbe: {httpGet: {port: 8080}, periodSeconds: 5}
      volumeMounts: [{name: data, mountPath: /data}]

# The owner of the pods of an operator.
- {apiVersion: v1, kind: Service, metadata: {name: operated, namespace: apps}, spec: {selector: {app: operated}, ports: [{port: 80, targetPort: 8080}]}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: databases.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Database, plural: databases}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: example.com/v1, kind: Database, metadata: {name: db, namespace: apps}}
