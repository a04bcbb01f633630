# Writes kernel, initrd and disk into the working directory. It runs in mount and PID namespaces of
# its own, so nothing that it mounts or starts outlasts it.
tools=$1
DEBOOTSTRAP_DIR=$tools/usr/share/debootstrap "$tools/usr/sbin/debootstrap" --variant=minbase \
  --keyring="$tools/usr/share/keyrings/debian-archive-keyring.gpg" trixie root

printf '#!/bin/sh\nexit 101\n' | install /dev/stdin root/usr/sbin/policy-rc.d # start no service
mkdir -p root/etc/initramfs-tools/conf.d
printf 'MODULES=list\nRESUME=none\n' >root/etc/initramfs-tools/conf.d/lab
mkdir -p root/usr/share/initramfs-tools/modules.d
printf 'virtio_pci\nvirtio_blk\nvirtio_net\n' >root/usr/share/initramfs-tools/modules.d/lab
cp /etc/hosts root/etc/hosts # the mirror's name may be there
mount -t proc proc root/proc
chroot root env DEBIAN_FRONTEND=noninteractive TMPDIR=/tmp sh -euc '
  apt-get -q update
  apt-get -q -o Dpkg::Options::=--force-unsafe-io install --yes --no-install-recommends \
    linux-image-cloud-amd64 initramfs-tools systemd-sysv udev dbus apparmor ifupdown procps \
    nftables containerd runc docker.io docker-cli podman crun catatonit
  apt-get clean'
umount root/proc

cd root
rm usr/sbin/policy-rc.d etc/hostname
echo 127.0.0.1 localhost >etc/hosts
echo nameserver 127.0.0.1 >etc/resolv.conf # which refuses at once

# As on a real machine, the network goes at a shutdown when network.target has stopped.
cat >etc/network/interfaces <<'END'
auto lo eth0
iface lo inet loopback
iface eth0 inet manual
  up ip address add $(grep -Po "lab.address=\K\S+" /proc/cmdline)/24 dev eth0
  up ip route add default via $(grep -Po "lab.router=\K\S+" /proc/cmdline)
  down ip address flush dev eth0
END

# The other end of Guest.execute. Emulation makes ssh take seconds for each command.
install /dev/stdin usr/local/sbin/lab-shell <<'END'
#!/bin/bash
IFS= read -r -d '' commands
cd /root
cat | env -i HOME=/root PATH="$PATH" bash -euc "$commands" 2>&1
printf '\0%d' $?
END
cat >etc/systemd/system/lab-shell.socket <<'END'
[Socket]
ListenStream=2222
Accept=yes
[Install]
WantedBy=sockets.target
END
cat >etc/systemd/system/lab-shell@.service <<'END'
[Service]
ExecStart=/usr/local/sbin/lab-shell
StandardInput=socket
LogLevelMax=warning
END
chroot . systemctl enable lab-shell.socket

# Each test enables the runtime that it uses. The runtimes load their own AppArmor profiles.
for unit in etc/systemd/system/*.wants/*; do
  case ${unit##*/} in
  containerd* | docker* | podman* | netavark* | apparmor* | getty* | *.timer) rm "$unit" ;;
  esac
done
cd ..
mv root/boot/vmlinuz-* kernel
mv root/boot/initrd.img-* initrd
mkfs.ext4 -q -E lazy_itable_init=0 -d root disk 12G
rm -r --one-file-system root
