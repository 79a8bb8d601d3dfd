# Recommended Prometheus alerts. List this file under `rule_files`.
groups:
  - name: steadfast
    rules:
      - alert: NodeNotReady
        expr: steadfast_ready == 0
        for: 1m
      - alert: StoreWithoutLeader
        expr: max by (cluster) (steadfast_store_has_leader * on (instance) group_left (cluster) steadfast_node_info) == 0
        for: 30s
      - alert: StoreCannotLoseVoter
        expr: steadfast_store_fault_tolerance == 0
        for: 5m
      - alert: StoreAlmostFull
        expr: steadfast_store_size_bytes / steadfast_store_quota_bytes > 0.8
      - alert: StoreFull
        expr: steadfast_store_full == 1
      - alert: GivenUp
        expr: increase(steadfast_restart_limits_exceeded_total[10m]) > 0
      - alert: ClusterChildGivenUp
        expr: steadfast_cluster_children{state="given_up"} > 0
      - alert: ClusterChildPending
        expr: steadfast_cluster_children{state="pending"} > 0
        for: 5m
      - alert: ActorStuck
        expr: steadfast_actors_stuck > 0
      - alert: ActorCallsFail
        expr: rate(steadfast_actor_calls_total{outcome!="ok"}[5m]) > 0
        for: 10m
      - alert: RemindersFail
        expr: steadfast_reminders_failing > 0
        for: 10m
      - alert: RemindersOverdue
        expr: steadfast_reminders_overdue > 0
        for: 5m
      - alert: LocksLost
        expr: increase(steadfast_locks_lost_total[10m]) > 0
      - alert: CertificateExpiresSoon
        # For short-lived certificates, use a quarter of their lifetime.
        expr: steadfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
      - alert: CertificateFilesUnusable
        expr: steadfast_certificate_reload_failed == 1
        for: 1m
