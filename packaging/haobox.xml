<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Cluster node (haobox)</short>
  <description>What the nodes of a cluster send to each other: corosync and cluster.conf (UDP 5404, 5405, IGMP for multicast), ricci, and the distributed lock manager.</description>
  <port protocol="udp" port="5404-5405"/>
  <port protocol="tcp" port="11111"/>
  <port protocol="tcp" port="21064"/>
  <protocol value="igmp"/>
</service>
