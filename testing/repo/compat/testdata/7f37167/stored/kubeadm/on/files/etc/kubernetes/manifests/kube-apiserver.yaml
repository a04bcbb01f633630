metadata:
  name: kube-apiserver
spec:
  containers:
  - command:
    - kube-apiserver
    - --endpoint-reconciler-type=none
    - --advertise-address=192.0.2.1
