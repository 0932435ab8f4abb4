<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>modclusterd (haobox)</short>
  <description>Open this port between the nodes only if you run modclusterd, which the original luci uses.</description>
  <port protocol="tcp" port="16851"/>
</service>
