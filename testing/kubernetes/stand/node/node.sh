# A node of the stand, as PID 1 of namespaces of its own: when it ends, all that runs here ends with
# it, pods too. It is started again in the same directory, as a machine is after a power failure.
cd DIR

# The kubelet sets these for the whole machine. Here it sets copies.
mkdir -p sysctl
for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
  kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  copy=sysctl/$(basename "$name")
  cat "/proc/sys/$name" >"$copy"
  mount --bind "$copy" "/proc/sys/$name"
done
# What kubelet, containerd and network plugins have at fixed places,
for top in etc var; do
  mkdir -p upper/$top work/$top
  mount -t overlay -o "lowerdir=/$top,upperdir=upper/$top,workdir=work/$top" overlay /$top
done
# and what static pods have there.
for dir in etc/kubernetes etc/twok var/lib/etcd; do
  mkdir -p $dir /$dir
  mount --bind $dir /$dir
done
mount -t tmpfs tmpfs /run
mkdir -p network # containerd reads this directory again at every change of a file
cp pods.conflist network
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then # cgroup v2
  top=/sys/fs/cgroup/twok-stand
  mkdir -p $top/NODE
  sed -E 's/[^ ]+/+&/g' $top/cgroup.controllers >$top/cgroup.subtree_control
else
  for hierarchy in /sys/fs/cgroup/*; do
    mkdir -p "$hierarchy/twok-stand"
    for group in twok-stand twok-stand/NODE; do
      mkdir -p "$hierarchy/$group"
      for file in cpuset.cpus cpuset.mems; do # a new group may use none
        if [ -e "$hierarchy/$file" ]; then
          cat "$hierarchy/$file" >"$hierarchy/$group/$file"
        fi
      done
    done
  done
fi

containerd -c containerd.toml >>containerd.log 2>&1 &
ctr="ctr -a $PWD/containerd.sock -n k8s.io"
until $ctr version >>containerd.log 2>&1; do sleep 0.1; done
for image in ../images/*.tar; do
  if ! [ -e "$(basename "$image")" ]; then
    $ctr images import "$image"
    : >"$(basename "$image")"
  fi
done
coredns -conf Corefile >>coredns.log 2>&1 &
kube-proxy --config proxy.yaml --hostname-override NODE >>proxy.log 2>&1 &
kubelet --config kubelet.yaml --kubeconfig kubeconfig --root-dir DIR/kubelet \
  --cert-dir DIR/pki --hostname-override NODE --node-ip ADDRESS \
  --node-labels topology.kubernetes.io/zone=NODE >>kubelet.log 2>&1 &
wait # and reap
