#!/bin/sh
# Plants one bug for each entry of docs/guarantees.md, and shows that the checker of that
# guarantee catches it within 100 seeds. The bugs are in guarantees.patch; each is switched
# on by STEADFAST_PLANTED. An argument names a command that was built with the patch.
set -eu
cd "$(dirname "$0")/../.."
out=$PWD/target/guarantees
mkdir -p "$out"
steadfast=${1:-}
if [ -z "$steadfast" ]; then
    rm -rf "$out/source" && mkdir "$out/source"
    git ls-files -z | xargs -0 tar -c | tar -x -m -C "$out/source"
    patch -s -p1 -d "$out/source" < tests/mutants/guarantees.patch
    (cd "$out/source" && cargo build --bin steadfast --target-dir "$out/build")
    steadfast=$out/build/debug/steadfast
fi

missed=0
while read -r bug scenario checker; do
    found=
    for seed in $(seq 0 99); do
        report=$(STEADFAST_PLANTED=$bug "$steadfast" run "$scenario" --seeds "$seed" \
            --shrink 0 --no-config --out "$out/capsules" 2>&1) && continue
        found=$(echo "$report" | grep -o "violated/$checker/[a-z_]*" | head -n 1) || true
        [ -z "$found" ] || break
    done
    if [ -n "$found" ]; then
        echo "$bug: $scenario, seed $seed, $found"
    else
        echo "$bug: MISSED by $checker in $scenario"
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
BUGS
exit $missed
