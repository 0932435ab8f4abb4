# Example alert rules for Prometheus: what somebody should look at. Scrape
# rgmanager with --metrics 0.0.0.0:9611 on each node, path /v1/metrics.
groups:
  - name: haobox
    rules:
      - alert: ServiceDown
        expr: max by (service) (haobox_service_started) == 0 and on (service) max by (service) (haobox_service_state) != 119
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} is started nowhere"
          description: "haobox why {{ $labels.service }} tells what was decided."
      - alert: ServiceFailed
        expr: max by (service) (haobox_service_state == 114)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} could not be stopped; a person is needed"
          description: "Stop it by hand on its last owner, then clusvcadm -d and -e."
      - alert: ServiceOnTwoNodes
        expr: sum by (service) (haobox_service_local) > 1
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "two nodes say that they run {{ $labels.service }}"}
      - alert: NodeNotFenced
        expr: max by (node) (haobox_node_waiting) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} is gone and not known to be off: its services wait"
          description: "fence_tool ls and fenced.log say why; fence_ack_manual tells the cluster that it is off."
      - alert: NoQuorum
        expr: haobox_quorate == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no quorum"}
      - alert: ServiceFlaps
        expr: max by (service) (increase(haobox_service_transitions_total{state="recovering"}[1h])) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.service }} was recovered more than 5 times in an hour"}
      - alert: AgentFails
        expr: sum by (type, action) (increase(haobox_agent_failures_total{action!="status"}[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.action }} of a resource of type {{ $labels.type }} failed"}
      - alert: NodeShort
        expr: sum by (instance) (increase(haobox_agent_unknown_total[5m])) > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot check or stop its services"
          description: "Look at its processes, descriptors and memory, and at systemd; the log of rgmanager says what is missing."
      - alert: FencingSlow
        expr: histogram_quantile(0.9, sum by (le) (rate(haobox_phase_seconds_bucket{phase="fence"}[1d]))) > 30
        labels: {severity: warning}
        annotations: {summary: "fencing takes more than 30 s"}
      - alert: ConfigurationsDiffer
        expr: max(haobox_config_version) != min(haobox_config_version)
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "the nodes run with different configurations"}
      - alert: ServicesLocked
        expr: max(haobox_locked) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "services have been locked for an hour (clusvcadm -u)"}
      - alert: DaemonDown
        expr: haobox_daemon_up == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.daemon }} does not answer on {{ $labels.instance }}"}
      - alert: FencingFails
        expr: sum by (node) (increase(haobox_fence_attempts_total{result="failure"}[15m])) > 0
        labels: {severity: critical}
        annotations: {summary: "an attempt to fence {{ $labels.node }} failed; fence_history says why"}
      - alert: ClusterDisarmed
        expr: max(haobox_fence_disarmed) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "fencing and recovery have been off for an hour (haobox arm)"}
      - alert: QuorumDiskTrouble
        expr: haobox_qdisk_write_age_seconds > 3 * haobox_qdisk_interval_seconds or haobox_qdisk_bad_cycles > 0 or haobox_qdisk_heuristic_up == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "the quorum disk or a heuristic fails on {{ $labels.instance }}"}
