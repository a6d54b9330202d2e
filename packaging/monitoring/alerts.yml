# Alert rules for Prometheus: add this file to `rule_files`. Give each cluster a job of its own,
# whose name begins with zepto.
groups:
  - name: zepto
    rules:
      - alert: ZeptoNodeDown
        expr: up{job=~"zepto.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start the node again. It catches up and gets its share of the partitions.
      - alert: ZeptoNoLeader
        expr: zepto_control_log_has_leader == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees no leader, so nothing can be decided"
          description: Run `zepto-host status`. Its first lines name the missing nodes and what helps.
      - alert: ZeptoPartitionsOffline
        expr: max by (job) (zepto_partitions_offline) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} take no ticks"
          description: The nodes with their last copies are gone. Start these nodes, or see `zepto-host recover`.
      - alert: ZeptoTicksLost
        expr: time() - max by (job) (zepto_ticks_lost_timestamp_seconds) < 3600
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some partitions of {{ $labels.job }} have lost ticks, or may have"
          description: >-
            `zepto-host status` shows when, which node had the last copy, and which ticks have returned. Ticks of a
            snapshot return with `zepto-host snapshot restore`. After a power cut, repeat the feeds that were running.
      - alert: ZeptoReturnTakesLong
        expr: max by (job) (zepto_restore_running) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Ticks of {{ $labels.job }} are still returning from snapshots, and no new ones are taken"
          description: "`zepto-host status` says what the return waits for."
      - alert: ZeptoShortOfCopies
        expr: max by (job) (zepto_partitions_short_of_copies) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are short of copies"
          description: The next loss of a node may lose ticks. Start another node, or see `zepto-host status`.
      - alert: ZeptoMemoryFull
        expr: increase(zepto_budget_refused_total{budget="ticks"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses ticks, because its memory is full"
          description: Raise `--memory`, add a node, set `[retention]`, or run `zepto-host history on`.
      - alert: ZeptoDiskFull
        expr: zepto_journal_state{state="full"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses ticks, because the disk of its journal is full"
          description: Free space on the disk that `zepto-host journal status` names. The node then goes on by itself.
      - alert: ZeptoDiskFills
        expr: predict_linear(zepto_history_free_bytes[7d], 14 * 86400) < 0 and zepto_history_on == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within two weeks"
          description: See `zepto-host history status`. Enlarge the disk, add a node, or run `zepto-host history keep`.
      - alert: ZeptoCannotAbsorbLoss
        expr: max by (job) (zepto_history_shortfall_bytes) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has no disk space to rebuild the copies of a lost node"
          description: See `zepto-host history status`. Enlarge the disks, add a node, or run `zepto-host history keep`.
      - alert: ZeptoHistoryDamaged
        expr: zepto_history_damaged_ticks > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged ticks that no other copy has mended"
          description: Queries of their times fail. Start all nodes, and run `zepto-host history verify`.
      - alert: ZeptoRetentionPaused
        expr: zepto_history_keep_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is over seven days from the last deletion of old ticks"
          description: Check the clocks of the nodes, then repeat `zepto-host history keep`.
      - alert: ZeptoManySymbols
        expr: max by (job) (zepto_symbols) >= 8388608
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has used half of its names for symbols"
          description: Names cannot be deleted. Send new symbols to another cluster before they are refused.
      - alert: ZeptoJournalFailed
        expr: zepto_journal_state{state="failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its journal, and only answers queries"
          description: >-
            It has the only copy of some ticks. `zepto-host journal status` names the error. Save the ticks with
            `zepto-host snapshot create` to another disk before you restart the node.
      - alert: ZeptoJournalDamaged
        expr: zepto_journal_damaged_files > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found {{ $value }} damaged files in its journal when it started"
          description: >-
            `zepto-host journal status` lists them, and `zepto-host status` shows whether ticks are missing. Check the disk.
      - alert: ZeptoDiskDamagesFiles
        expr: zepto_journal_repaired_files > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has written {{ $value }} damaged files of its journal again"
          description: The disk may be failing. The log of the node names the files.
      - alert: ZeptoCheckpointsFail
        expr: increase(zepto_journal_checkpoints_failed_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write checkpoints, so its journal grows"
          description: The log of the node says why. Without checkpoints the disk fills up, and a start takes longer.
      - alert: ZeptoTooManyClients
        expr: increase(zepto_rpc_connections_turned_away_total{reason="full"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses new clients"
          description: A node takes 1,024 clients. Spread them over more nodes.
      - alert: ZeptoNodeNotReady
        expr: zepto_node_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "`/readyz` and the last line of `zepto-host status` say why."
      - alert: ZeptoClockJumped
        expr: zepto_clock_jump_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} has jumped ahead"
          description: "Set it back, or restart the node if the new time is right."
      - alert: ZeptoSnapshotTooOld
        expr: >-
          abs(time() - (max by (job) (zepto_snapshot_last_timestamp_seconds) > 0
          or min by (job) (zepto_process_start_time_seconds)))
          > 2 * (max by (job) (zepto_snapshot_interval_seconds) > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has missed its scheduled snapshots"
          description: "Check `zepto-host snapshot list` and the clocks of the nodes."
      - alert: ZeptoSnapshotGivenUp
        expr: >-
          max by (job) (zepto_snapshot_last_failure_timestamp_seconds)
          > max by (job) (zepto_snapshot_last_timestamp_seconds)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last snapshot of {{ $labels.job }} was given up"
          description: "`zepto-host snapshot list` says why."
      - alert: ZeptoUploadsFail
        expr: zepto_plugin_snapshots_failing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Plugin {{ $labels.plugin }} on {{ $labels.instance }} fails to upload {{ $value }} snapshots"
          description: "`zepto-host status` says why. The node keeps these snapshots, so its disk fills."
      - alert: ZeptoUploadsWait
        expr: zepto_plugin_snapshots_waiting > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} snapshots of {{ $labels.instance }} wait for their upload"
          description: The uploads have not caught up for two hours. Check the network, or make fewer snapshots.
      - alert: ZeptoCopiesWithoutUcx
        expr: zepto_ucx_lanes{peer="replica",way="tcp"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} lanes of {{ $labels.instance }} go over TCP instead of UCX"
          description: "`zepto-host status` at that node names their peers, and its log says why. Check the RDMA network."
      - alert: ZeptoAccessFileUnusable
        expr: zepto_access_problems > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its access file, certificate or audit log"
          description: "`zepto-host status` says why. Until then, removed keys may still work there."
      - alert: ZeptoAccessExpiresSoon
        expr: max by (job, kind, name) (zepto_access_expires_soon) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.name }} expires soon"
          description: "`zepto-host status` says when. Replace the certificate's files, or change `expires` in the access file."
      - alert: ZeptoNodeCutOff
        expr: zepto_links_broken > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears other nodes, but its requests or ticks do not reach them"
          description: No replacement helps. `zepto-host status` names the cause. Check certificates, firewalls and proxies.
      - alert: ZeptoPluginDown
        expr: zepto_plugin_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Plugin {{ $labels.plugin }} on {{ $labels.instance }} gets no events"
          description: "`zepto-host plugin list` shows its last error."
