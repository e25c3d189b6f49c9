# Alert rules for Prometheus. Each names the command to type next, on any node.
# A cause is reported, not each volume that it affects: a node that is down, for example.
# Cluster-wide metrics come from every node; the rules take the word of the nodes that see more of the cluster.
# The label job identifies a cluster: give all nodes of a cluster the same job, and each cluster its own.
groups:
  - name: clade
    rules:
      # After a day the alert sustains itself, until a node answers or the job is removed from Prometheus.
      - alert: CladeNotMeasured
        expr: >-
          absent(clade_build_info) or (
            (
              max by (job) (max_over_time(clade_build_info[1d]))
              or (max by (job) (max_over_time(ALERTS{alertname="CladeNotMeasured", job!=""}[1d])) and on (job) up)
            ) unless on (job) clade_build_info
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no Clade node.
          command: clade status

      - alert: CladeNoQuorum
        expr: max by (job) (clade_quorum) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Clade has no quorum, or two histories after a restore, so no volume is served.
          command: clade status

      - alert: CladeInvariantViolated
        expr: clade_invariant_violations_total > 0
        labels: {severity: critical}
        annotations:
          summary: "The node at {{ $labels.instance }} had an internal error, and may have stopped a volume or disk."
          command: clade status

      - alert: CladeVolumeDown
        expr: max by (job, volume) (clade_volume_health{health=~"healthy|degraded|receiving"}) == 0 unless on (job) max by (job) (clade_quorum) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} answers no initiator."
          command: clade status

      - alert: CladeVolumeDegraded
        expr: max by (job, volume) (clade_volume_health{health="degraded"}) == 1 unless on (job, volume) max by (job, volume) (clade_volume_explained) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} has had less than its full redundancy for half an hour."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeVolumeRackToleranceLost
        expr: max by (job, volume) (clade_volume_rack_tolerance_lost) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} no longer tolerates the failure of a rack."
          command: clade status

      - alert: CladeHostSinglePath
        expr: >-
          max by (job, host) (clade_host_nvme_paths == 1)
          unless on (job) count by (job) (max by (job, node) (clade_node_up)) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Host {{ $labels.host }} reaches only one node, so it cannot fail over."
          command: clade status

      # With fewer than three racks, one of them always holds the quorum.
      - alert: CladeRackMustNotFail
        expr: >-
          max by (job, rack) (clade_rack_may_fail) == 0
          unless on (job) count by (job) (max by (job, rack) (clade_rack_votes)) < 3
          unless on (job) max by (job, node) (clade_node_up) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The failure of rack {{ $labels.rack }} would stop volumes."
          command: clade status

      - alert: CladeVolumeOutsideClass
        expr: max by (job, volume, class) (clade_volume_outside_class) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} has shards outside its class {{ $labels.class }}."
          command: clade status

      - alert: CladeNodeDown
        expr: max by (job, node) (clade_node_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is down."
          command: "systemctl start clade   # on {{ $labels.node }}"

      - alert: CladeDiskDown
        expr: max by (job, disk, node) (clade_disk_usable) == 0 and on (job, node) max by (job, node) (clade_node_up) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.disk }} of node {{ $labels.node }} cannot be used."
          command: clade status

      - alert: CladeDiskFailing
        expr: max by (job, disk, node) (clade_disk_failure_predicted) > 0
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.disk }} of node {{ $labels.node }} predicts its own failure."
          command: "clade disk evacuate {{ $labels.disk }}"

      - alert: CladeDiskDefectsGrow
        expr: max by (job, disk, node) (delta(clade_disk_smart_defects[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.disk }} of node {{ $labels.node }} counts new defects."
          command: "clade disk show {{ $labels.disk }}"

      - alert: CladeNoRoom
        expr: max by (job) (clade_capacity_allocated_bytes / clade_capacity_usable_bytes) > 0.9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Less than a tenth of the disks' room is free for new or larger volumes.
          command: clade disk list

      - alert: CladeClassNoRoom
        expr: |
          max by (job, class) (clade_class_allocated_bytes / clade_class_usable_bytes) > 0.9
          and on (job) count by (job) (max by (job, class) (clade_class_raw_bytes)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Less than a tenth of the disks of class {{ $labels.class }} is free."
          command: clade df

      - alert: CladeVolumeRoomLow
        expr: max by (job, volume) (clade_volume_room_used_ratio) >= 0.75 < 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} has used three quarters of the room that the disks have for it."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeVolumeRoomCritical
        expr: max by (job, volume) (clade_volume_room_used_ratio) >= 0.9 or max by (job, volume) (clade_volume_full) > 0
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} has almost no room left: its scheduled snapshots are deleted, then writes wait."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeVolumeRoomRunsOut
        expr: min by (job, volume) (clade_volume_room_left_seconds) <= 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} will have no room left within two weeks, at its recent rate."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeDataUnreadable
        expr: max by (job, volume) (clade_scrub_lost_rows) > 0
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} has blocks that can neither be read nor rebuilt."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeRottenBlocks
        expr: max by (job, volume) (clade_scrub_bad_blocks) > 0
        labels: {severity: warning}
        annotations:
          summary: "Scrubbing has found and rebuilt {{ $value }} damaged blocks of volume {{ $labels.volume }}: a disk may be failing."
          command: "clade volume show {{ $labels.volume }}"

      - alert: CladeReplicationLag
        expr: >-
          max by (job, volume, peer) (clade_replication_lag_seconds)
          > max by (job, volume, peer) (clade_replication_lag_limit_seconds)
          or min by (job, volume, peer) (clade_replication_lag_seconds) < -10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The replication of volume {{ $labels.volume }} lags too far behind, or a clock was set back."
          command: "clade replication status {{ $labels.volume }}"

      - alert: CladeReplicationSplitBrain
        expr: max by (job, volume, peer) (clade_replication_split_brain) == 1
        labels: {severity: critical}
        annotations:
          summary: "Volume {{ $labels.volume }} is primary both here and on {{ $labels.peer }}, and is not replicated."
          command: "clade replication status {{ $labels.volume }}"

      - alert: CladeSlowWrites
        expr: histogram_quantile(0.99, sum by (job, le) (rate(clade_io_seconds_bucket{kind="write"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One write in a hundred takes longer than {{ $value | humanizeDuration }}."
          command: clade status

      - alert: CladeBackupOverdue
        expr: max by (job, name, repository) (clade_backup_overdue) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The backup of volume {{ $labels.name }} to {{ $labels.repository }} is overdue."
          command: clade backup schedule

      - alert: CladeBackupDamaged
        expr: max by (job, name, repository) (clade_backup_damaged) > 0
        labels: {severity: warning}
        annotations:
          summary: "Backups of volume {{ $labels.name }} in {{ $labels.repository }} are damaged."
          command: clade status

      - alert: CladeHostBusy
        expr: histogram_quantile(0.99, sum by (job, le, instance) (rate(clade_core_late_seconds_bucket[10m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The host of {{ $labels.instance }} is so busy that its volumes may move to another node."
          command: clade status

      - alert: CladeUpgradeUnfinished
        expr: count by (job) (count by (job, version) (clade_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: The nodes have run different releases for a day.
          command: clade upgrade status

      - alert: CladeProblem
        expr: max by (job) (clade_problems) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Clade has reported {{ $value }} problems for an hour."
          command: clade status
