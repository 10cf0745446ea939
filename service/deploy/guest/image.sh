#!/usr/bin/env bash
# Makes the guest's Debian in an empty directory: root.img, vmlinuz and initrd.img.
#
#	unshare --mount --pid --kill-child bash image.sh DIR
#
# The namespaces take each mount and process with them. run.sh keeps the result until this file changes.
set -euo pipefail
cd "$1"

# If the host is no Debian, debootstrap chooses the mirror.
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
mkdir root
mount -t tmpfs -o mode=755 root root # dpkg syncs each file
debootstrap --variant=minbase trixie root ${mirror:+"$mirror"}

mount -t proc proc root/proc
cp /etc/hosts root/etc/hosts
printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d # no package starts its service on the host
chmod +x root/usr/sbin/policy-rc.d
mkdir -p root/etc/initramfs-tools/conf.d
printf '%s\n' MODULES=list COMPRESS=zstd COMPRESSLEVEL=1 >root/etc/initramfs-tools/conf.d/small
# The mount of the share would fail if it met udev in the middle of loading 9pnet_virtio.
printf '%s\n' virtio_pci virtio_blk ext4 crc32c_generic 9pnet_virtio 9p >root/etc/initramfs-tools/modules
DEBIAN_FRONTEND=noninteractive chroot root apt-get install -y -qq --no-install-recommends \
	linux-image-amd64 zstd systemd-sysv dbus udev kmod procps iproute2 curl ca-certificates kcat \
	docker.io docker-cli docker-compose docker-buildx \
	dmsetup e2fsprogs xfsprogs btrfs-progs f2fs-tools
chroot root apt-get clean
rm root/usr/sbin/policy-rc.d

# Each needless service would slow down the boot.
chroot root systemctl disable docker.service docker.socket containerd
chroot root systemctl mask serial-getty@ttyS0 getty-static getty@tty1 timers.target e2scrub_reap ldconfig
echo guest >root/etc/hostname
echo '127.0.0.1 localhost guest' >root/etc/hosts
: >root/etc/resolv.conf

# The guest runs one script of the host, prints to its second serial port, and turns itself off.
# The share is not in fstab, since a failure there would leave the guest in its emergency mode for ever.
mkdir root/share
cat >root/etc/systemd/system/trials.service <<'END'
[Unit]
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
Environment=HOME=/root
StandardError=journal+console
ExecStartPre=mount -t 9p -o trans=virtio,msize=512000 share /share
ExecStart=bash -c 'bash /share/main.sh 2>&1 | cat >/dev/ttyS1'
[Install]
WantedBy=multi-user.target
END
chroot root systemctl enable trials
umount root/proc

cp root/boot/vmlinuz-* vmlinuz
cp root/boot/initrd.img-* initrd.img
mkfs.ext4 -q -d root root.img 4G
