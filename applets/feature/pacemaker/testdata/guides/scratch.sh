# shellcheck shell=bash
# After "Clusters from Scratch", up to its chapter on DRBD: an active/passive web server on a replicated disk.
pcs cluster setup mycluster pcmk-1 addr=192.0.2.101 pcmk-2 addr=192.0.2.102
pcs stonith create ipmi-1 fence_ipmilan pcmk_host_list=pcmk-1 ip=198.51.100.1 username=fencer password=example-1 \
	op monitor interval=60s
pcs stonith create ipmi-2 fence_ipmilan pcmk_host_list=pcmk-2 ip=198.51.100.2 username=fencer password=example-2 \
	op monitor interval=60s
pcs property set stonith-enabled=true

pcs resource create ClusterIP ocf:heartbeat:IPaddr2 ip=192.0.2.120 cidr_netmask=24 op monitor interval=30s
pcs resource defaults update resource-stickiness=100

pcs resource create WebSite ocf:heartbeat:apache configfile=/etc/httpd/conf/httpd.conf \
	statusurl=http://localhost/server-status op monitor interval=1min
pcs resource op defaults update timeout=240s
pcs constraint colocation add WebSite with ClusterIP INFINITY
pcs constraint order ClusterIP "then" WebSite
pcs constraint location WebSite prefers pcmk-1=50

# The agent need not be installed here. So pcs needs --force, and the timeouts that it would take from the agent.
pcs resource create WebData ocf:linbit:drbd drbd_resource=wwwdata --force \
	op monitor interval=29s role=Promoted monitor interval=31s role=Unpromoted \
	start timeout=240 stop timeout=100 promote timeout=90 demote timeout=90 notify timeout=90 reload timeout=30 \
	promotable promoted-max=1 promoted-node-max=1 clone-max=2 clone-node-max=1 notify=true
agent_sets pcmk-1 master-WebData 10000 reboot
agent_sets pcmk-2 master-WebData 10000 reboot

pcs resource create WebFS ocf:heartbeat:Filesystem device=/dev/drbd1 directory=/var/www/html fstype=xfs
pcs constraint colocation add WebFS with Promoted WebData-clone
pcs constraint order promote WebData-clone "then" start WebFS
pcs constraint colocation add WebSite with WebFS
pcs constraint order WebFS "then" WebSite
