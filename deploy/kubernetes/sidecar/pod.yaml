# The agent finds etcd by its open files, and signals it.
- {op: add, path: /spec/template/spec/shareProcessNamespace, value: true}
- {op: replace, path: /spec/template/spec/containers/0/command, value: [etcd]}
# A native sidecar, which starts before etcd and ends after it, with the settings, volumes and
# readiness.
- {op: add, path: /spec/template/spec/initContainers/0/restartPolicy, value: Always}
- {op: replace, path: /spec/template/spec/initContainers/0/args, value: [agent]}
- op: copy
  from: /spec/template/spec/containers/0/env
  path: /spec/template/spec/initContainers/0/env
- {op: remove, path: /spec/template/spec/initContainers/0/volumeMounts}
- op: copy
  from: /spec/template/spec/containers/0/volumeMounts
  path: /spec/template/spec/initContainers/0/volumeMounts
- op: move
  from: /spec/template/spec/containers/0/readinessProbe
  path: /spec/template/spec/initContainers/0/readinessProbe
- {op: replace, path: /spec/template/spec/initContainers/0/resources/limits/memory, value: 512Mi}
# Of the agent alone: etcd goes on while the agent is restarted.
- op: add
  path: /spec/template/spec/initContainers/0/livenessProbe
  value: {httpGet: {path: /livez, port: 7380}}
# Before the pod ends, the other member takes over. etcd has to run until then.
- op: add
  path: /spec/template/spec/initContainers/0/lifecycle
  value: {preStop: {exec: {command: [/bin/twok, hand-over]}}}
- op: add
  path: /spec/template/spec/containers/0/lifecycle
  value: {preStop: {sleep: {seconds: 12}}}
