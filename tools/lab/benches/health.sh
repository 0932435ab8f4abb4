# shellcheck shell=bash
# Two clusters side by side, for the benches of health checks: haobox on n1 and n2, and Pacemaker on n3 and n4.
export LAB_UNWATCHED=1
export LAB_PACKAGES=pacemaker,pacemaker-cli-utils,pcs,resource-agents,resource-agents-paf,postgresql # the root of adopt.sh
. "$tools/lab/case.sh"
peers='haobox pacemaker' rounds=3
declare -A first=([haobox]=n1 [pacemaker]=n3) second=([haobox]=n2 [pacemaker]=n4)
access_log=/var/log/apache2/access.log

# two_clusters [XML]: the services of haobox.
two_clusters() {
	local n k
	machines 4
	touch "$LAB_DIR/client.log"
	{
		TOKEN=10000 SERVICES=0 "$LAB" conf 2 | sed '/<\/rm>/,$d'
		echo "${1:-}</rm></cluster>"
	} >"$TMP/cluster.conf"
	cat >"$LAB_DIR/shared/corosync.conf" <<-END
		totem {
		version: 2
		cluster_name: shop
		token: 10000
		}
		quorum {
		provider: corosync_votequorum
		two_node: 1
		}
		nodelist {
		$(for k in 3 4; do printf 'node {\nring0_addr: n%s\nname: n%s\nnodeid: %s\n}\n' $k $k $k; done)
		}
	END
	everywhere 'systemctl stop --no-block pcsd "postgresql*"'
	for n in n3 n4; do must $n 'cp /lab/corosync.conf /etc/corosync; systemctl start --no-block pacemaker'; done
	copy_conf n1 n2
	both 'systemctl -q enable --now --no-block haobox-cluster.target'
}

# await_pacemaker: each node sees the load of the whole computer, and must not slow down for it.
await_pacemaker() {
	within 90 on n3 sh -c 'crm_mon -1 2>&1 | grep -q "Online: . n3 n4"' || wrong "Pacemaker has not started"
	must n3 "crm_attribute -n load-threshold -v 10000%
		pcs stonith create zvm fence_zvmip ip=zvm username=CMANAGER password=SECRET disable_ssl=1 pcmk_host_map='n3:N3;n4:N4'"
	on n3 pacemakerd --version | head -n 1
}

await_haobox() { must n1 'haobox status --wait-for good --timeout 170s || { haobox status; false; }'; }

# requests NODE prints how many its Apache has answered.
requests() { grep -c '"GET .*" 200 ' "$LAB_DIR/$1/upper$access_log"; }
