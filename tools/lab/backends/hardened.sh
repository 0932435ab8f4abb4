# shellcheck shell=bash
# Containers that are hardened as the CIS benchmarks and the STIGs for RHEL and SLES demand. docs/testing.md lists the
# rules, and the case machines-are-hardened proves each. The comments have their names in ComplianceAsCode.
#
# The rules are a layer of the root file system, so they hold from each boot on, also after a case has erased a disk.
# They are active on a machine while its folder has the link "hardened".
hardened=$LAB_DIR/hardened

# rule_file PATH takes the text from its input.
rule_file() { install -D -m 644 /dev/stdin "$hardened$1"; }

make_hardened_layer() {
	# Nothing listens there. The firewall lets it pass, so that a program that uses it fails at once.
	local proxy=http://$LAB_NET.200:3128
	# The node API, the lab's servers and luci, and then those of the case.
	local tcp="11111, 80, 81, 5432, 8084${LAB_PORTS:+, $LAB_PORTS}"
	echo "$LAB_PLAIN" >"$LAB_DIR/plain"

	# accounts_umask_etc_profile, and the secure_path of sudo. "lab exec" and the nemesis read this file.
	rule_file /etc/profile.d/hardened.sh <<-END
		umask 077
		export PATH=/sbin:/bin:/usr/sbin:/usr/bin http_proxy=$proxy https_proxy=$proxy
	END
	rule_file /etc/systemd/system.conf.d/hardened.conf <<-END
		[Manager]
		DefaultEnvironment=http_proxy=$proxy https_proxy=$proxy
	END
	sed '/^root:/s,[^:]*$,/usr/sbin/nologin,' "$base/etc/passwd" | rule_file /etc/passwd

	# This name comes after lab.conf.
	rule_file /etc/systemd/journald.conf.d/strict.conf <<-END
		[Journal]
		Storage=volatile
		RuntimeMaxUse=16M
		RateLimitIntervalSec=30s
		RateLimitBurst=100
	END

	# nftables_ensure_default_deny_policy. SMAPI has one port for each z/VM system.
	rule_file /etc/hardened.nft <<-END
		table inet hardened {
			chain input {
				type filter hook input priority 0; policy drop
				iif lo accept
				ct state established,related accept
				udp dport 5404-5405 accept
				tcp dport { $tcp } accept
			}
			chain output {
				type filter hook output priority 0; policy drop
				oif lo accept
				ct state established,related accept
				udp dport 5404-5405 accept
				tcp dport { $tcp, 44444-44446, ${proxy##*:} } accept
			}
		}
	END

	# mount_option_*, and sysctl_net_*. dpkg runs the scripts of all packages from /var/lib/dpkg.
	rule_file /usr/local/lib/harden <<-'END'
		while read -r _ folder _; do
			case $folder in
			/var/lib/dpkg) ;;
			/tmp | /run | /dev/shm | /var | /var/*) mount -o remount,bind,nodev,nosuid,noexec "$folder" ;;
			esac
		done </proc/mounts
		mount -o remount,hidepid=2 /proc
		cd /proc/sys/net
		for card in ipv4/conf/*; do
			for setting in rp_filter=1 log_martians=1 accept_redirects=0 send_redirects=0 accept_source_route=0 \
				accept_local=0 arp_filter=1 arp_ignore=2 arp_announce=2 drop_gratuitous_arp=1; do
				echo "${setting#*=}" >"$card/${setting%=*}"
			done
		done
		echo 1 >ipv4/icmp_echo_ignore_broadcasts
		[ ! -d ipv6 ] || echo 1 >ipv6/conf/all/disable_ipv6
		nft -f /etc/hardened.nft
	END
	# A machine does not boot if this unit fails.
	rule_file /etc/systemd/system/harden.service <<-END
		[Unit]
		DefaultDependencies=no
		After=local-fs.target systemd-sysctl.service
		Before=sysinit.target systemd-tmpfiles-setup.service
		[Service]
		Type=oneshot
		RemainAfterExit=yes
		ExecStart=/bin/sh -e /usr/local/lib/harden
	END
	mkdir -m 755 "$hardened/etc/systemd/system/sysinit.target.requires"
	ln -s ../harden.service "$hardened/etc/systemd/system/sysinit.target.requires/"
}

is_hardened() { [ -e "$LAB_DIR/$1/hardened" ]; }

# prepare_hardened_boot NODE: a machine sees only the journal of its present boot. The lab keeps those of the last ten.
prepare_hardened_boot() {
	local dir=$LAB_DIR/$1 journal
	if [ ! -d "$hardened" ] || grep -qw "$1" "$LAB_DIR/plain"; then return; fi
	ln -sfn "$hardened" "$dir/hardened"
	journal=$dir/journals/$(now_ms)
	mkdir -p "$journal"
	ln -sfn "$journal" "$dir/journal"
	printf '%s\n' "$dir"/journals/* | head -n -10 | xargs rm -rf
}

# hardened_mounts NODE prints options for systemd-nspawn. With "+", a folder of the machine becomes a mount point.
hardened_mounts() {
	local folder
	for folder in /var /var/tmp /var/log /var/lib/dpkg; do echo "--bind=+$folder:$folder"; done
	echo "--bind=$LAB_DIR/$1/journal:/run/log/journal"
}

# all_journals NODE prints what the lab has kept.
all_journals() { journalctl --no-pager -o short-precise --file "$LAB_DIR/$1/journals/*/*/*.journal"; }
