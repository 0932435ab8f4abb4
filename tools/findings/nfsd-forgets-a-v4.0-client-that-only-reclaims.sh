#!/usr/bin/env bash
# Linux 6.12.117 with nfs-utils 2.8.3 (Debian 13): a client of NFS 4.0 keeps its lock through one restart of the server, and
# loses it in the second, if it has opened no other file between them. Its reclaim does not put it into nfsdcld's list
# for the next start. A client of version 4.2 keeps its lock. For a cluster, each move of the service is such a restart.
#
# Seen:
#   restart 1: 4.0 writes, 4.2 writes
#   restart 2: 4.0 fails, 4.2 writes
#
# So the agent nfsserver adds such clients to that list (applets/rgmanager/agents/nfs/nfsreclaim.go).
# Run it as root on Debian. It needs mmdebstrap and qemu-system-x86, and takes three minutes.
set -euo pipefail
kernel=6.12.117+deb13-amd64
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-config dump Acquire >apt.conf
# shellcheck disable=SC2016 # apt's own variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
mmdebstrap --quiet --variant=extract --aptopt="$dir/apt.conf" --aptopt='APT::Sandbox::User "root"' \
	--include="linux-image-$kernel,tiny-initramfs,nfs-kernel-server=1:2.8.3-1,busybox-static,util-linux,base-files" \
	trixie root "deb $mirror trixie main"
mv "root/boot/vmlinuz-$kernel" kernel
find root/usr/lib/modules -name '*.ko*' ! -path '*/fs/*' ! -path '*/sunrpc/*' ! -name 'dns_resolver*' -delete
rm -r root/usr/share
cat >root/init <<'END'
#!/usr/bin/busybox sh
/usr/bin/busybox --install -s /usr/bin
set -e
export PATH=/usr/sbin:/usr/bin
mkdir -p /proc /dev /run/rpc_pipefs /export /4.0 /4.2 /var/lib/nfs/nfsdcld
mount -t proc proc /proc; mount -t devtmpfs dev /dev; mount -t tmpfs export /export
ip link set lo up; touch /var/lib/nfs/etab /etc/exports
/usr/sbin/depmod; /usr/sbin/modprobe -a nfsd nfsv4
mount -t nfsd nfsd /proc/fs/nfsd; mount -t rpc_pipefs pipes /run/rpc_pipefs
printf '[general]\npipefs-directory=/run/rpc_pipefs\n[nfsd]\nvers3=n\ngrace-time=15\nlease-time=10\n' >/etc/nfs.conf
exportfs -o rw,fsid=0,no_root_squash 127.0.0.1:/export
nfsdcld; rpc.mountd; sleep 3; rpc.nfsd
for v in 4.0 4.2; do mount -t nfs4 -o vers=$v,addr=127.0.0.1,clientaddr=127.0.0.1,timeo=20 127.0.0.1:/ /$v; done
exec 3>/4.0/a 4>/4.2/b
flock 3; flock 4
try() { if echo record | dd conv=fsync 2>/dev/null >&"$1"; then echo writes; else echo fails; fi >/run/$1; }
for n in 1 2; do
	rpc.nfsd 0; rpc.nfsd
	try 3; try 4
	until grep -q Y /proc/fs/nfsd/v4_end_grace; do sleep 1; done
	echo "restart $n: 4.0 $(cat /run/3), 4.2 $(cat /run/4)"
done
poweroff -fn
END
chmod +x root/init
(cd root && find . | usr/bin/busybox cpio -o -H newc) >initrd
timeout 900 qemu-system-x86_64 -m 1024 -nodefaults -display none -serial file:console -no-reboot -kernel kernel -initrd initrd \
	-append 'console=ttyS0 quiet panic=-1 cryptomgr.notests no_timer_check' || true
seen=$(tr -d '\r' <console | grep '^restart') || cat console
echo "$seen"
[ "$seen" = $'restart 1: 4.0 writes, 4.2 writes\nrestart 2: 4.0 fails, 4.2 writes' ]
