#!/bin/sh
# Plants bugs in the library, one at a time, and shows that a scenario catches each within 100
# seeds. guarantees.patch has one for each entry of docs/guarantees.md, which the checker of that
# guarantee must catch; store.patch has those of the Raft store, runtime.patch one of the inbox,
# actors.patch those of replies, reminders and watches, and stops.patch those of stops and moves.
# STEADFAST_PLANTED switches a bug on. An argument names a command that was built with the patches.
set -eu
cd "$(dirname "$0")/../.."
out=$PWD/target/planted
mkdir -p "$out"
steadfast=${1:-}
if [ -z "$steadfast" ]; then
    rm -rf "$out/source" && mkdir "$out/source"
    git ls-files -z | xargs -0 tar -c | tar -x -m -C "$out/source"
    cat tests/mutants/*.patch | patch -s -p1 -d "$out/source"
    (cd "$out/source" && cargo build --profile test --bin steadfast --target-dir "$out/build")
    steadfast=$out/build/debug/steadfast
fi

missed=0
# Prints the report of one run, and fails if the run does.
run() {
    STEADFAST_PLANTED=$1 "$steadfast" run "$2" --seeds "$3" --shrink 0 --watchdog 600 --no-config \
        --verbose --out "$out/capsules" 2>&1
}

while read -r bug scenario checker; do
    found=
    for seed in $(seq 0 99); do
        report=$(run "$bug" "$scenario" "$seed") && continue
        found=$(echo "$report" | grep -o "violated/$checker.*" | head -n 1) || true
        [ -z "$found" ] || break
    done
    if [ -z "$found" ]; then
        echo "$bug: MISSED in $scenario"
        missed=1
    elif run none "$scenario" "$seed" >/dev/null; then
        echo "$bug: $scenario, seed $seed, $found"
    else
        echo "$bug: seed $seed of $scenario also FAILS without the bug"
        missed=1
    fi
done <<BUGS
stop_skips_a_root ownership orphans
parent_does_not_wait ownership orphans
handle_does_not_stop ownership orphans
wait_detaches ownership orphans
wait_many_does_not_kill ownership orphans
stream_detaches ownership orphans
health_check_detaches boot orphans
cancelled_start_continues ownership orphans
session_stays_open ownership orphans
raw_handle_does_not_abort ownership orphans
failure_is_dropped ownership books
report_is_silent ownership books
start_error_is_not_sent ownership books
unread_error_is_lost ownership books
stream_loses_an_error ownership books
exit_reason_is_lost ownership books
escalated_to_no_process ownership books
failed_start_exits_quietly ownership books
stream_does_not_signal ownership books
escalated_without_a_link ownership books
link_does_not_signal ownership books
report_blames_the_holder ownership books
panic_while_stopping_is_ignored ownership books
exiting_parent_hides_a_panic ownership books
released_guard_stays_held locks claims
backup_is_local store_lagging_node
purge_before_snapshot store_lagging_node raft_recovery
old_manifest_is_removed_first store_lagging_node raft_recovery
restore_without_barrier store_disk_loss
silent_voter_is_ignored store_disk_loss
mark_is_ignored store_corruption
suspect_vote_counts store_corruption
large_message_skips_the_window store_slow_link
transfer_has_a_deadline store_large_state
compaction_ignores_bytes store_large_state
leases_restart_at_full_ttl store_lease_churn
dropped_receive_takes_a_message runtime_contract workload
failed_instance_sends_replies actor_reply_model
ask_ignores_the_instance actor_reply_model
second_watch_keeps_the_first actor_reply_model
decoder_keeps_the_reply_open actor_reply_model
reply_precedes_checkpoint actor_reminder_model
cancel_of_another_keeps_the_fired_reminder actor_reminder_model
reminder_is_consumed_before_its_handler actor_reminder_model
cancel_is_not_checkpointed actor_reminder_model
alarm_follows_the_row actor_reminder_model
alarm_ignores_new_hosts actor_reminder_model
conversion_drops_reminders actor_reminder_model
fingerprint_covers_only_the_first_reminder actor_reminder_model
stop_has_16_rounds system_stops workload
last_voter_waits_3_seconds system_stops
moved_actor_rejects_calls_forever whole_system whole_system
BUGS
exit $missed
