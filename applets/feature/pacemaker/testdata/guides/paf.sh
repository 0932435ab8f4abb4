# shellcheck shell=bash
# After the quick start of PostgreSQL Automatic Failover: a primary, two standbys, and an address on the primary.
pcs cluster setup cluster_pgsql srv1 addr=192.0.2.71 srv2 addr=192.0.2.72 srv3 addr=192.0.2.73
pcs resource defaults update migration-threshold=5 resource-stickiness=10

for n in 1 2 3; do
	pcs stonith create "fence_vm_srv$n" fence_virsh pcmk_host_check=static-list "pcmk_host_list=srv$n" \
		ip=192.0.2.1 username=fencer "plug=srv$n-vm" identity_file=/root/.ssh/id_rsa
	pcs constraint location "fence_vm_srv$n" avoids "srv$n=INFINITY"
done

# The agent need not be installed here, so pcs needs --force.
pcs resource create pgsqld ocf:heartbeat:pgsqlms --force bindir=/usr/lib/postgresql/15/bin \
	pgdata=/etc/postgresql/15/main datadir=/var/lib/postgresql/15/main \
	op start timeout=60s stop timeout=60s promote timeout=30s demote timeout=120s notify timeout=60s \
	monitor interval=15s timeout=10s role=Promoted monitor interval=16s timeout=10s role=Unpromoted \
	promotable notify=true
agent_sets srv1 master-pgsqld 1001 forever
agent_sets srv2 master-pgsqld 1000 forever
agent_sets srv3 master-pgsqld 990 forever

# The standbys replicate through the address. So it starts after the promotion, and stops after the demotion.
pcs resource create pgsql-pri-ip ocf:heartbeat:IPaddr2 ip=192.0.2.70 cidr_netmask=24 op monitor interval=10s
pcs constraint colocation add pgsql-pri-ip with Promoted pgsqld-clone INFINITY
pcs constraint order promote pgsqld-clone "then" start pgsql-pri-ip symmetrical=false kind=Mandatory
pcs constraint order demote pgsqld-clone "then" stop pgsql-pri-ip symmetrical=false kind=Mandatory
