# Alert rules for Prometheus. Give each farm its own job, with "farm" in its name.
groups:
  - name: farm
    rules:
      - alert: FarmNodeDown
        expr: up{job=~".*farm.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}"
          description: "Start the node, or renew the token of Prometheus, and see: farm node list"

      - alert: FarmNoLeader
        expr: max by (job) (farm_raft_is_leader) == 0 or max by (job) (up{job=~".*farm.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader that Prometheus can reach"
          description: "Start or reconnect a majority of the nodes, and see: farm node list"

      - alert: FarmMemberUnreachable
        expr: min by (job, member) (farm_raft_member_up) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.member }} does not answer the leader"
          description: "Check the node and the network to its Raft port, and see: farm node list"

      - alert: FarmMemberBehind
        expr: max by (job, member) (farm_raft_member_lag_entries) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.member }} is {{ $value }} log entries behind"
          description: "Stop no other node until it has caught up, and see: farm node list"

      - alert: FarmNodeProblem
        expr: max by (job) (farm_problems{kind="node"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} is silent, cannot reach its leader, lacks data or has a wrong clock"
          description: "See: farm status"

      - alert: FarmFrequentElections
        expr: max by (job) (changes(farm_raft_term[15m])) > 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} elections in 15 minutes"
          description: "Look for restarts, slow disks and overloaded processors, and see: farm node list"

      - alert: FarmSlowDisk
        expr: histogram_quantile(0.99, rate(farm_raft_fsync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} to sync its log"
          description: "Give its data folder a faster disk, and see: farm node list"

      - alert: FarmDiskLow
        expr: farm_disk_free_bytes < 2 * farm_disk_needed_bytes
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
          description: "Enlarge the disk, or see what jobs store: farm job list"

      - alert: FarmRefusingWork
        expr: max by (job) (farm_refusing_work) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} takes no new work, because memory or disks are full"
          description: "See: farm status"

      - alert: FarmQueueStuck
        expr: max by (job, queue) (farm_queue_oldest_waiting_seconds unless farm_queue_paused == 1) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A task of queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}"
          description: "See: farm task list --state queued --queue {{ $labels.queue }}"

      - alert: FarmTasksParked
        expr: max by (job, queue) (farm_tasks{state="parked"}) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "Queue {{ $labels.queue }} has {{ $value }} tasks that have failed for good"
          description: "See: farm task list --state failed --queue {{ $labels.queue }}"

      - alert: FarmAttemptsLost
        expr: sum by (job) (increase(farm_attempts_lost_total[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} keeps losing workers while they run tasks"
          description: "See: farm task list --state retrying"

      - alert: FarmLimitNear
        expr: max by (job, limit) (farm_limit_used{kind="refuses"} / farm_limit_max) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the limit {{ $labels.limit }} is used"
          description: "See: farm status"

      - alert: FarmWorkStopped
        expr: max by (job, kind) (farm_problems{kind=~"stuck|schedule|job|loop|reads|lost"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Work in {{ $labels.job }} has stopped: a problem of the kind {{ $labels.kind }}"
          description: "See: farm status"

      - alert: FarmDataLost
        expr: max by (job) (farm_lost_chunks) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ $labels.job }} has an intact copy of some files or large values"
          description: "See: farm status"

      - alert: FarmTokenExpiring
        expr: max by (job) (farm_problems{kind="token"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Schedules, workers or calls of {{ $labels.job }} stop soon, because their token expires"
          description: "See: farm status"

      - alert: FarmTasksRetrying
        expr: max by (job) (farm_problems{kind="retrying"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Attempts keep failing in {{ $labels.job }}"
          description: "See: farm task list --state retrying"

      - alert: FarmBackupOld
        expr: min by (job) (farm_backup_age_seconds) > 26 * 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has no backup of the last 26 hours"
          description: "Check the timer that should run this command: farm backup FOLDER"
