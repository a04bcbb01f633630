# Settings that the agents read while they run: `kubectl edit configmap twok`. A change reaches both
# pods within a minute or so, and restarts nothing. Each key is a flag of `twok agent`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: twok
data:
  # observe: the agents log what they would do, and change nothing. Set enforce when they have no
  # other complaint.
  mode: observe
  # How long the other member may be out of reach before this one takes over.
  claim-after: 3s
  # The survivor's etcd keeps running in a takeover.
  takeover: live
  # A pod that is deleted, evicted or restarted lets the other member take over first.
  on-stop: hand-over
  # After the other member took over, etcd stays stopped until it rejoins, so that clients leave it.
  on-loss: stop
  # Encrypted backups. With `twok arbiter serve`, the URL can be the same as that of arbiter. Save
  # their key elsewhere: kubectl exec etcd-0 -c etcd -- /twok/twok backup key > FILE
  # backup: https://twok-arbiter:7379/etcd
  log-level: info
