# Alerts on `twok kubeadm`, for Prometheus. Each node's watcher is a target of the job "twok-kubeadm".
# What each alert means and what to do: docs/kubernetes.md.
groups:
  - name: twok-kubeadm
    rules:
      - alert: TwokKubeadmCheckFails
        # The check "nodes" repeats what the other nodes say, but it alone sees a node without twok.
        expr: twok_kubeadm_check_failed == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the check {{ $labels.check }} is failing on {{ $labels.instance }}"
          runbook: docs/kubernetes.md#twokkubeadmcheckfails

      - alert: TwokFalseProof
        expr: twok_kubeadm_false_proof == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the node {{ $labels.lost_node }} was reported as fenced but has not rebooted, so its pods may have run twice"
          runbook: docs/kubernetes.md#twokfalseproof

      - alert: TwokKubeadmGone
        expr: up{job="twok-kubeadm"} == 0 or absent(up{job="twok-kubeadm"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the watcher {{ $labels.instance }} is not responding, so its node is not being checked"
          runbook: docs/kubernetes.md#twokkubeadmgone
