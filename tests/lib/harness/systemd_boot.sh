#!/bin/sh
# Builds a nearly empty root, installs Regent as its packages would, and becomes systemd in it.
# systemd_hosts.py runs this as the first process of new namespaces.
#
# Usage: systemd_boot.sh NAME FOLDER SOURCE
#
# FOLDER has the file hosts, the empty directory root, and the directory opt, which becomes /opt.
# If it has no programs in bin, Regent is not installed.
set -eu
name=$1 folder=$2 source=$3
umask 022
mount -t tmpfs -o mode=755 none "$folder/root"
cd "$folder/root"
mkdir -p dev etc/systemd/system old opt proc root run sys usr var
# A controller reserves 1 GiB, which should not come from memory.
rm -rf "$folder/var-$name"
mkdir "$folder/var-$name"
mount --bind "$folder/var-$name" var
mkdir var/log
mkdir -m 1777 tmp var/tmp
for link in bin lib lib64 sbin; do ln -s usr/$link $link; done
mount --bind -o ro /usr usr
mount -t tmpfs -o mode=755 none usr/local
mount --bind -o ro "$folder/opt" opt

# The whole /etc would bring the machine's enabled services along.
cp -a /etc/alternatives /etc/ld.so.cache /etc/os-release /etc/pam.d /etc/security "$folder/hosts" etc
grep -E '^(root|nobody):' /etc/passwd >etc/passwd
grep -E '^(root|nogroup):' /etc/group >etc/group
echo "$name" >etc/hostname
: >etc/machine-id

if [ -d "$folder/bin" ]; then
	mkdir etc/regent usr/local/bin
	mount --bind -o ro "$folder/bin" usr/local/bin
	for daemon in regentd regent-agent; do
		sed 's|=/usr/sbin/|=/usr/local/bin/|' "$source/deploy/$daemon.service" \
			>etc/systemd/system/$daemon.service
		cp "$source/deploy/debian/$daemon.yaml" etc/regent
		systemd-sysusers --root . - <"$source/deploy/$daemon.sysusers"
	done
fi

# The units of a usual boot would change the kernel, which belongs to the machine. SYSTEMD_UNIT_PATH
# therefore hides all of them but the journal.
for target in sysinit basic multi-user; do
	printf '[Unit]\nWants=systemd-journald.service\n' >etc/systemd/system/$target.target
done
cp /lib/systemd/system/systemd-journald.service /lib/systemd/system/systemd-journald.socket \
	etc/systemd/system
printf '[Journal]\nReadKMsg=no\nAudit=\n' >etc/systemd/journald.conf

mount -t proc none proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs -o mode=755 none run
mount -t tmpfs -o mode=755 none dev
cp -a /dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx

pivot_root . old
umount --lazy /old
mount --make-rshared /
exec setpriv --bounding-set -sys_time,-sys_module,-sys_rawio,-syslog \
	env -i container=other SYSTEMD_GENERATOR_PATH=/none \
	SYSTEMD_UNIT_PATH=/etc/systemd/system:/usr/local/lib/systemd/system \
	/lib/systemd/systemd --unit=multi-user.target
