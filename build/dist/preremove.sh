#!/bin/sh
# The package stops nothing, because in supervise mode the agent's end is etcd's end. It warns,
# and refuses only where the next boot would leave a kubelet without its API.
case $1 in
remove | 0) # of dpkg and of rpm; an upgrade says something else
	if [ -e /etc/systemd/system/twok-proxy.service ] &&
		grep -qs '127\.0\.0\.1:7445' /etc/kubernetes/kubelet.conf; then
		echo "twok: error: the kubelet of this node needs twok's proxy. Run 'twok kubeadm remove' first." >&2
		echo "twok: if you set it up manually, point /etc/kubernetes/kubelet.conf at another server." >&2
		exit 1
	fi
	for unit in /etc/systemd/system/twok-*.service; do
		if grep -qs '^ExecStart=/usr/bin/twok ' "$unit"; then
			echo "twok: warning: $unit cannot start again without this package." >&2
			echo "twok: install the package again, and run 'twok service remove' first." >&2
		fi
	done
	;;
esac
