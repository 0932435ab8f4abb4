# Rules for Prometheus: what somebody should look at. /usr/share/doc/haobox/guides/monitoring.md says how to scrape the nodes.
# One Prometheus can watch many clusters, so every rule keeps the label "cluster".
groups:
  - name: haobox
    rules:
      # "up" for each node, with its cluster. A node that is silent keeps the cluster that it named last; the
      # day bridges a pause of Prometheus itself. A node that has never answered is known only by its job.
      - record: haobox:up
        expr: |
          group by (cluster, job, instance) (haobox_quorate or on (job, instance) last_over_time(haobox:up{cluster!=""}[1d]))
            * on (job, instance) group_left () up
          or on (job, instance) up{job="haobox"}
      - alert: ClusterDown
        expr: max by (cluster) (haobox:up{cluster!=""}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no node answers"
          description: "The nodes are off, rgmanager runs on none of them, or Prometheus cannot reach them."
      - alert: NodeDown
        expr: haobox:up == 0 unless on (cluster) max by (cluster) (haobox:up{cluster!=""}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} does not answer"
          description: "Run haobox status on another node. If the node is well, haobox cluster metrics enable checks its port and firewall."
      - alert: NothingScraped
        expr: absent({__name__=~"haobox[_:].+"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus watches no node of any haobox cluster"
          description: "Check the job haobox in prometheus.yml."
      # 119 is "disabled". A node without quorum knows only the past, so its "started" does not count.
      - alert: ServiceDown
        expr: |
          max by (cluster, service) (haobox_service_state) != 119
          unless on (cluster, service) (haobox_service_started == 1 unless on (job, instance) haobox_quorate == 0)
          unless on (cluster, service) haobox_copy_promoted
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.service }} is started nowhere"
          description: "haobox why {{ $labels.service }} tells what was decided."
      # A service that is not started has the rule above. The steps of a recovery do not interrupt this one.
      - alert: ServiceUnhealthy
        expr: |
          group by (cluster, object) (haobox_problem_since_seconds{kind=~"service-unhealthy|service-unreachable"}
            unless on (job, instance) haobox_quorate == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.object }} is running, but does not serve its clients"
          description: "haobox why {{ $labels.object }} has the result of its check and its last output."
      # Every copy has the series haobox_copy_promoted. One that is stopped may be spare, so these two rules are for them.
      - alert: CopiesDown
        expr: |
          group by (cluster, copy_of) (haobox_copy_promoted and on (cluster, service) haobox_service_state != 119)
          unless on (cluster, copy_of) (haobox_copy_promoted and on (job, instance, service)
            (haobox_service_started == 1 unless on (job, instance) haobox_quorate == 0))
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.cluster }}: no copy of {{ $labels.copy_of }} is started"}
      - alert: CopyDown
        expr: group by (cluster, object) (haobox_problem_since_seconds{level="bad",kind=~"service-down|wait-.*",object=~".+@.+"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the copy {{ $labels.object }} should run, and does not"
          description: "haobox status has the details and the remedy."
      - alert: NoSynchronousStandby
        expr: max by (cluster, service) (haobox_role_synchronous_standby) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.service }} has no synchronous standby, so a failover is not possible"
          description: "Only the primary has the newest commits. haobox status says what the other copies wait for."
      # 114 is "failed".
      - alert: ServiceFailed
        expr: max by (cluster, service) (haobox_service_state == 114)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.service }} could not be stopped; a person is needed"
          description: "Stop it by hand on its last owner, then run haobox service start."
      - alert: ServiceOnTwoNodes
        expr: sum by (cluster, service) (haobox_service_local) > 1
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.cluster }}: two nodes say that they run {{ $labels.service }}"}
      - alert: NodeNotFenced
        expr: max by (cluster, node) (haobox_node_waiting) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} is gone and not known to be off: its services wait"
          description: "fence_tool ls and fenced.log say why; haobox status says how to end the wait."
      - alert: NoQuorum
        expr: haobox_quorate == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.cluster }}: {{ $labels.instance }} has no quorum"}
      # increase() extrapolates, so five recoveries are a little more than 5.
      - alert: ServiceFlaps
        expr: max by (cluster, service) (round(increase(haobox_service_transitions_total{state="recovering"}[1h]))) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: {{ $labels.service }} was recovered more than 5 times in an hour"}
      # The series begins with the first failure, which increase() does not see. The second line does.
      - alert: AgentFails
        expr: |
          group by (cluster, type, action) (increase(haobox_agent_failures_total{action!="status",type!="ping"}[15m]) > 0
            or haobox_agent_failures_total{action!="status",type!="ping"}
              unless last_over_time(haobox_agent_failures_total[15m] offset 15m))
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: {{ $labels.action }} of a resource of type {{ $labels.type }} failed"}
      - alert: NodeShort
        expr: sum by (cluster, instance) (increase(haobox_agent_unknown_total[5m])) > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.instance }} cannot check or stop its services"
          description: "Look at its processes, descriptors and memory, and at systemd; the log of rgmanager says what is missing."
      - alert: FencingSlow
        expr: histogram_quantile(0.9, sum by (cluster, le) (rate(haobox_phase_seconds_bucket{phase="fence"}[1d]))) > 30
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: fencing takes more than 30 s"}
      - alert: ConfigurationsDiffer
        expr: max by (cluster) (haobox_config_version) != min by (cluster) (haobox_config_version)
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: the nodes run with different configurations"}
      - alert: ServicesLocked
        expr: max by (cluster) (haobox_locked) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: services have been locked for an hour (clusvcadm -u)"}
      - alert: DaemonDown
        expr: haobox_daemon_up == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.cluster }}: {{ $labels.daemon }} does not answer on {{ $labels.instance }}"}
      - alert: FencingFails
        expr: sum by (cluster, node) (increase(haobox_fence_attempts_total{result="failure"}[15m])) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.cluster }}: an attempt to fence {{ $labels.node }} failed; fence_history says why"}
      - alert: ClusterMaintenanceOn
        expr: max by (cluster) (haobox_fence_disarmed) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: fencing and recovery have been off for an hour (haobox cluster maintenance off)"}
      - alert: QuorumDiskTrouble
        expr: |
          group by (cluster, instance) (haobox_qdisk_write_age_seconds > 3 * haobox_qdisk_interval_seconds
            or haobox_qdisk_bad_cycles > 0 or haobox_qdisk_heuristic_up == 0)
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.cluster }}: the quorum disk or a heuristic fails on {{ $labels.instance }}"}
      # /usr/share/doc/haobox/reference/problems.md has the kinds. Those that are left out here have a rule above.
      - alert: NeedsAttention
        expr: |
          group by (cluster, kind, object) (
            haobox_problem_since_seconds{level="bad",kind!~"no-quorum|disarmed|node-unfenced|service-failed|service-down|service-unhealthy|service-unreachable|no-failover|wait-.*"}
            unless on (job, instance) haobox_quorate == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.kind }} {{ $labels.object }}"
          description: "haobox status has the details and the remedy."
      - alert: NoFailover
        expr: max by (cluster) (min by (cluster, node) (haobox_can_lose)) == 0 and on (cluster) max by (cluster) (haobox_members) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: for an hour, the loss of any node would have needed a person"
          description: "haobox status says why."
