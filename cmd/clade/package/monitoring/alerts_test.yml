# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: the SSDs are full beside empty hard disks
    interval: 1m
    input_series:
      - {series: 'clade_class_allocated_bytes{instance="a",class="ssd"}', values: "48x90"}
      - {series: 'clade_class_allocated_bytes{instance="a",class="hdd"}', values: "0x90"}
      - {series: 'clade_class_usable_bytes{instance="a",class="ssd"}', values: "50x90"}
      - {series: 'clade_class_usable_bytes{instance="a",class="hdd"}', values: "600x90"}
      - {series: 'clade_class_raw_bytes{instance="a",class="ssd"}', values: "100x90"}
      - {series: 'clade_class_raw_bytes{instance="a",class="hdd"}', values: "1000x90"}
    alert_rule_test:
      - eval_time: 80m
        alertname: CladeClassNoRoom
        exp_alerts:
          - exp_labels: {severity: warning, class: ssd}
            exp_annotations: {summary: Less than a tenth of the disks of class ssd is free., command: clade df}

  - name: a node dies; neither its disk is reported besides it, nor the volume that is degraded by that
    interval: 1m
    input_series:
      - {series: 'clade_build_info{instance="a",version="0.9.0"}', values: "1x60"}
      - {series: 'clade_quorum{instance="a"}', values: "1x60"}
      - {series: 'clade_node_up{instance="a",node="n1"}', values: "1x60"}
      - {series: 'clade_node_up{instance="a",node="n3"}', values: "1x5 0x55"}
      - {series: 'clade_disk_usable{instance="a",node="n3",disk="3"}', values: "1x5 0x55"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="healthy"}', values: "1x5 0x55"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="degraded"}', values: "0x5 1x55"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="down"}', values: "0x60"}
      - {series: 'clade_volume_explained{instance="a",volume="e7.1"}', values: "0x5 1x55"}
      - {series: 'clade_volume_health{instance="a",volume="e7.2",health="degraded"}', values: "1x60"}
      - {series: 'clade_volume_explained{instance="a",volume="e7.2"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 4m, alertname: CladeNodeDown, exp_alerts: []}
      - eval_time: 10m
        alertname: CladeNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, node: n3}
            exp_annotations: {summary: Node n3 is down., command: "systemctl start clade   # on n3"}
      - {eval_time: 40m, alertname: CladeDiskDown, exp_alerts: []}
      - {eval_time: 40m, alertname: CladeVolumeDown, exp_alerts: []}
      - {eval_time: 40m, alertname: CladeNoQuorum, exp_alerts: []}
      - {eval_time: 40m, alertname: CladeNotMeasured, exp_alerts: []}
      - eval_time: 40m
        alertname: CladeVolumeDegraded
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.2}
            exp_annotations:
              summary: Volume e7.2 has had less than its full redundancy for half an hour.
              command: clade volume show e7.2

  - name: a node that is cut off sees everything down; the others know better
    interval: 1m
    input_series:
      - {series: 'clade_quorum{instance="a"}', values: "1x20"}
      - {series: 'clade_quorum{instance="b"}', values: "0x20"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="healthy"}', values: "1x20"}
      - {series: 'clade_volume_health{instance="b",volume="e7.1",health="healthy"}', values: "0x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: CladeNoQuorum, exp_alerts: []}
      - {eval_time: 15m, alertname: CladeVolumeDown, exp_alerts: []}

  - name: no quorum
    interval: 1m
    input_series:
      - {series: 'clade_quorum{instance="a"}', values: "0x20"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="healthy"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 5m
        alertname: CladeNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Clade has no quorum, or two histories after a restore, so no volume is served.", command: clade status}
      - {eval_time: 5m, alertname: CladeVolumeDown, exp_alerts: []}

  - name: a volume stands still
    interval: 1m
    input_series:
      - {series: 'clade_quorum{instance="a"}', values: "1x20"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="healthy"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 5m
        alertname: CladeVolumeDown
        exp_alerts:
          - exp_labels: {severity: critical, volume: e7.1}
            exp_annotations: {summary: Volume e7.1 answers no initiator., command: clade status}

  - name: a disk fails on a node that is up
    interval: 1m
    input_series:
      - {series: 'clade_node_up{instance="a",node="n3"}', values: "1x20"}
      - {series: 'clade_disk_usable{instance="a",node="n3",disk="3"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 15m
        alertname: CladeDiskDown
        exp_alerts:
          - exp_labels: {severity: warning, node: n3, disk: "3"}
            exp_annotations: {summary: Disk 3 of node n3 cannot be used., command: clade status}

  - name: the disks are nearly full, and a scrub has found damage
    interval: 1m
    input_series:
      - {series: 'clade_capacity_allocated_bytes{instance="a"}', values: "95x150"}
      - {series: 'clade_capacity_usable_bytes{instance="a"}', values: "100x150"}
      - {series: 'clade_scrub_bad_blocks{instance="a",volume="e7.1"}', values: "3x150"}
      - {series: 'clade_scrub_lost_rows{instance="a",volume="e7.1"}', values: "1x150"}
      - {series: 'clade_problems{instance="a"}', values: "2x150"}
    alert_rule_test:
      - eval_time: 2h
        alertname: CladeNoRoom
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "Less than a tenth of the disks' room is free for new or larger volumes.", command: clade disk list}
      - eval_time: 2h
        alertname: CladeRottenBlocks
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.1}
            exp_annotations:
              summary: "Scrubbing has found and rebuilt 3 damaged blocks of volume e7.1: a disk may be failing."
              command: clade volume show e7.1
      - eval_time: 2h
        alertname: CladeDataUnreadable
        exp_alerts:
          - exp_labels: {severity: critical, volume: e7.1}
            exp_annotations:
              summary: Volume e7.1 has blocks that can neither be read nor rebuilt.
              command: clade volume show e7.1
      - eval_time: 2h
        alertname: CladeProblem
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: Clade has reported 2 problems for an hour., command: clade status}

  - name: slow writes, a busy host, and nodes of two releases
    interval: 1m
    input_series:
      - {series: 'clade_io_seconds_bucket{instance="a",kind="write",le="0.1"}', values: "0+0x2000"}
      - {series: 'clade_io_seconds_bucket{instance="a",kind="write",le="1"}', values: "0+60x2000"}
      - {series: 'clade_io_seconds_bucket{instance="a",kind="write",le="+Inf"}', values: "0+60x2000"}
      - {series: 'clade_core_late_seconds_bucket{instance="a",le="0.1"}', values: "0+0x2000"}
      - {series: 'clade_core_late_seconds_bucket{instance="a",le="0.2"}', values: "0+60x2000"}
      - {series: 'clade_core_late_seconds_bucket{instance="a",le="+Inf"}', values: "0+60x2000"}
      - {series: 'clade_build_info{instance="a",version="0.9.0"}', values: "1x2000"}
      - {series: 'clade_build_info{instance="b",version="0.9.1"}', values: "1x2000"}
    alert_rule_test:
      - eval_time: 30m
        alertname: CladeSlowWrites
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: One write in a hundred takes longer than 991ms., command: clade status}
      - eval_time: 30m
        alertname: CladeHostBusy
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: The host of a is so busy that its volumes may move to another node., command: clade status}
      - {eval_time: 30m, alertname: CladeUpgradeUnfinished, exp_alerts: []}
      - eval_time: 25h
        alertname: CladeUpgradeUnfinished
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: The nodes have run different releases for a day., command: clade upgrade status}

  - name: thin volumes fill up
    interval: 1m
    input_series:
      - {series: 'clade_volume_room_used_ratio{instance="a",volume="e7.1"}', values: "0.75x30"}
      - {series: 'clade_volume_room_used_ratio{instance="a",volume="e7.2"}', values: "0.9x30"}
      - {series: 'clade_volume_room_used_ratio{instance="a",volume="e7.3"}', values: "0.2x30"}
      - {series: 'clade_volume_room_left_seconds{instance="a",volume="e7.1"}', values: "2000000x30"}
      - {series: 'clade_volume_room_left_seconds{instance="a",volume="e7.3"}', values: "1000000x30"}
    alert_rule_test:
      - eval_time: 20m
        alertname: CladeVolumeRoomLow
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.1}
            exp_annotations: {summary: Volume e7.1 has used three quarters of the room that the disks have for it., command: clade volume show e7.1}
      - eval_time: 20m
        alertname: CladeVolumeRoomCritical
        exp_alerts:
          - exp_labels: {severity: critical, volume: e7.2}
            exp_annotations:
              summary: "Volume e7.2 has almost no room left: its scheduled snapshots are deleted, then writes wait."
              command: clade volume show e7.2
      - eval_time: 20m
        alertname: CladeVolumeRoomRunsOut
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.3}
            exp_annotations: {summary: "Volume e7.3 will have no room left within two weeks, at its recent rate.", command: clade volume show e7.3}

  - name: nothing is measured
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 10m
        alertname: CladeNotMeasured
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: Prometheus reaches no Clade node., command: clade status}

  - name: a healthy cluster does not hide the problems of another cluster
    interval: 1m
    input_series:
      - {series: 'clade_build_info{job="east",instance="a"}', values: "1x20"}
      - {series: 'clade_build_info{job="north",instance="c"}', values: "1x2"}
      - {series: 'clade_quorum{job="east",instance="a"}', values: "1x20"}
      - {series: 'clade_quorum{job="west",instance="b"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 5m
        alertname: CladeNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: west}
            exp_annotations: {summary: "Clade has no quorum, or two histories after a restore, so no volume is served.", command: clade status}
      - eval_time: 18m
        alertname: CladeNotMeasured
        exp_alerts:
          - exp_labels: {severity: critical, job: north}
            exp_annotations: {summary: Prometheus reaches no Clade node., command: clade status}

  - name: a volume that receives a copy is not down
    interval: 1m
    input_series:
      - {series: 'clade_quorum{instance="a"}', values: "1x20"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="healthy"}', values: "0x20"}
      - {series: 'clade_volume_health{instance="a",volume="e7.1",health="receiving"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: CladeVolumeDown, exp_alerts: []}

  - name: a cluster stays unmeasured for days, and another one is removed from Prometheus
    interval: 5m
    input_series:
      - {series: 'clade_build_info{job="east",instance="a"}', values: "1x320"}
      - {series: 'clade_build_info{job="north",instance="c"}', values: "1x2"}
      - {series: 'up{job="north",instance="c"}', values: "1x2 0x320"}
      - {series: 'clade_build_info{job="south",instance="d"}', values: "1x2"}
      - {series: 'up{job="south",instance="d"}', values: "1x2 0x10"}
      - {series: 'up{job="mail",instance="e"}', values: "0x320"}
    alert_rule_test:
      - eval_time: 26h
        alertname: CladeNotMeasured
        exp_alerts:
          - exp_labels: {severity: critical, job: north}
            exp_annotations: {summary: Prometheus reaches no Clade node., command: clade status}

  - name: replication lags, a clock is set back, and both sides are primary
    interval: 1m
    input_series:
      - {series: 'clade_replication_lag_seconds{volume="e7.1",peer="dr",role="primary"}', values: "30x5 90+60x15"}
      - {series: 'clade_replication_lag_limit_seconds{volume="e7.1",peer="dr",role="primary"}', values: "180x21"}
      - {series: 'clade_replication_lag_seconds{volume="e7.2",peer="dr",role="replica"}', values: "30x14 -9000x6"}
      - {series: 'clade_replication_lag_limit_seconds{volume="e7.2",peer="dr",role="replica"}', values: "180x21"}
      - {series: 'clade_replication_split_brain{volume="e7.1",peer="dr",role="primary"}', values: "0x10 1x10"}
    alert_rule_test:
      - {eval_time: 7m, alertname: CladeReplicationLag, exp_alerts: []}
      - {eval_time: 7m, alertname: CladeReplicationSplitBrain, exp_alerts: []}
      - eval_time: 19m
        alertname: CladeReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.1, peer: dr}
            exp_annotations:
              summary: The replication of volume e7.1 lags too far behind, or a clock was set back.
              command: clade replication status e7.1
          - exp_labels: {severity: warning, volume: e7.2, peer: dr}
            exp_annotations:
              summary: The replication of volume e7.2 lags too far behind, or a clock was set back.
              command: clade replication status e7.2
      - eval_time: 12m
        alertname: CladeReplicationSplitBrain
        exp_alerts:
          - exp_labels: {severity: critical, volume: e7.1, peer: dr}
            exp_annotations:
              summary: Volume e7.1 is primary both here and on dr, and is not replicated.
              command: clade replication status e7.1

  - name: a drive fails its SMART health check
    interval: 1m
    input_series:
      - {series: 'clade_disk_failure_predicted{instance="a",node="n3",disk="3"}', values: "0x5 1x5"}
    alert_rule_test:
      - {eval_time: 4m, alertname: CladeDiskFailing, exp_alerts: []}
      - eval_time: 8m
        alertname: CladeDiskFailing
        exp_alerts:
          - exp_labels: {severity: warning, node: n3, disk: "3"}
            exp_annotations: {summary: Disk 3 of node n3 predicts its own failure., command: clade disk evacuate 3}

  - name: a rebuild crowds a rack and borrows space; another cluster has a single rack
    interval: 1m
    input_series:
      - {series: 'clade_volume_rack_tolerance_lost{volume="e7.1"}', values: "1x70"}
      - {series: 'clade_volume_outside_class{volume="e7.1",class="ssd"}', values: "1x70"}
      - {series: 'clade_rack_may_fail{rack="a"}', values: "0x70"}
      - {series: 'clade_rack_may_fail{rack="b"}', values: "1x70"}
      - {series: 'clade_rack_may_fail{job="small",rack="a"}', values: "0x70"}
      - {series: 'clade_rack_votes{job="small",rack="a"}', values: "3x70"}
    alert_rule_test:
      - eval_time: 65m
        alertname: CladeVolumeRackToleranceLost
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.1}
            exp_annotations: {summary: Volume e7.1 no longer tolerates the failure of a rack., command: clade status}
      - eval_time: 65m
        alertname: CladeRackMustNotFail
        exp_alerts:
          - exp_labels: {severity: warning, rack: a}
            exp_annotations: {summary: The failure of rack a would stop volumes., command: clade status}
      - eval_time: 65m
        alertname: CladeVolumeOutsideClass
        exp_alerts:
          - exp_labels: {severity: warning, volume: e7.1, class: ssd}
            exp_annotations: {summary: Volume e7.1 has shards outside its class ssd., command: clade status}

  - name: the defects of one drive grow, and those of another are constant
    interval: 1m
    input_series:
      - {series: 'clade_disk_smart_defects{node="n1",disk="1"}', values: "50x10"}
      - {series: 'clade_disk_smart_defects{node="n3",disk="3"}', values: "0x5 8x5"}
    alert_rule_test:
      - eval_time: 8m
        alertname: CladeDiskDefectsGrow
        exp_alerts:
          - exp_labels: {severity: warning, node: n3, disk: "3"}
            exp_annotations: {summary: Disk 3 of node n3 counts new defects., command: clade disk show 3}

  - name: one backup is overdue, and another is damaged
    interval: 1m
    input_series:
      - {series: 'clade_backup_overdue{instance="n1",name="db",repository="off"}', values: "1x20"}
      - {series: 'clade_backup_overdue{instance="n2",name="db",repository="off"}', values: "1x20"}
      - {series: 'clade_backup_overdue{instance="n1",name="web",repository="off"}', values: "0x20"}
      - {series: 'clade_backup_damaged{instance="n1",name="web",repository="off"}', values: "2x20"}
    alert_rule_test:
      - eval_time: 15m
        alertname: CladeBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning, name: db, repository: "off"}
            exp_annotations: {summary: The backup of volume db to off is overdue., command: clade backup schedule}
      - eval_time: 15m
        alertname: CladeBackupDamaged
        exp_alerts:
          - exp_labels: {severity: warning, name: web, repository: "off"}
            exp_annotations: {summary: Backups of volume web in off are damaged., command: clade status}

  - name: a violated invariant, until the node restarts
    interval: 1m
    input_series:
      - {series: 'clade_invariant_violations_total{instance="n1"}', values: "0 1 1 0"}
    alert_rule_test:
      - eval_time: 2m
        alertname: CladeInvariantViolated
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: The node at n1 had an internal error, and may have stopped a volume or disk.
              command: clade status
      - {eval_time: 3m, alertname: CladeInvariantViolated}

  - name: a host with a single path, unless the cluster has a single node
    interval: 1m
    input_series:
      - {series: 'clade_host_nvme_paths{host="web1"}', values: "1x20"}
      - {series: 'clade_host_nvme_paths{host="web2"}', values: "2x20"}
      - {series: 'clade_host_nvme_paths{host="off"}', values: "0x20"}
      - {series: 'clade_host_nvme_paths{job="small",host="web1"}', values: "1x20"}
      - {series: 'clade_node_up{job="small",node="n1"}', values: "1x20"}
    alert_rule_test:
      - eval_time: 20m
        alertname: CladeHostSinglePath
        exp_alerts:
          - exp_labels: {severity: warning, host: web1}
            exp_annotations: {summary: "Host web1 reaches only one node, so it cannot fail over.", command: clade status}
