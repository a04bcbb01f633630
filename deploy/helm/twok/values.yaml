# docs/watcher.md describes the installation.

image: localhost/twok:dev
imagePullSecrets: []

# talos or rke2 fills in what is empty under etcd, runtime and seLinuxOptions.
preset: ""

# enforce, observe or "off".
mode: enforce
# The time from the loss of a control-plane node until its labeled pods get stand-ins, or never.
evictAfter: 15s
# Programs in the image, or in controlPlane.volumes, without arguments. The shipped image has no shell.
fenceCommand: ""
powerOnCommand: ""
fenceTimeout: 1m
# A Secret in the release's namespace, whose key url has the webhook for lost nodes.
notifySecret: ""

# Each node's twok proxy, which the chart does not install.
proxy:
  url: https://127.0.0.1:7445
  health: 127.0.0.1:7446
# A control-plane node's own API server.
apiserver: 127.0.0.1:6443
# twok check and Prometheus reach each watcher at this port of its node.
port: 7383

etcd:
  endpoints: https://127.0.0.1:2379
  # A directory on each control-plane node, and the files in it.
  directory: ""
  ca: ""
  cert: ""
  key: ""

runtime:
  # Where the container runtime keeps the network namespaces of pods.
  netns: /var/run/netns
  # The CRI socket, and a file on the runtime's disk. They only serve to detect a stalled node.
  socket: ""
  file: ""

# For the watchers, on nodes where SELinux keeps containers from the host's files and from BPF.
seLinuxOptions: {}

resources:
  requests: {cpu: 20m, memory: 64Mi}

controlPlane:
  volumes: []
  volumeMounts: []

# twok endpoints. Follow docs/endpoints.md#turn-it-on, whose order matters.
endpoints:
  enabled: false
  mode: observe
  witness: ""

# For the Prometheus operator.
monitoring:
  podMonitor: false
  # Without the PodMonitor, let a scrape job of your own reach the publishers' port 7382.
  ownScrape: false
  alerts: false
  # Also cover the agents' static pods.
  agent: false
  # The labels by which your Prometheus selects these objects.
  labels: {}
