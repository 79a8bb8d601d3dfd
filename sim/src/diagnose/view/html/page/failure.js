// Chooses the views of a failure and of its causes.

// Minimum number of events before the failure that are visible, not counting messages.
const EVENTS_BEFORE = 12;
// Events this many times farther away than the others may be left off screen.
const FAR = 10;
// Events within this many nanoseconds of the failure are part of it.
const INSTANT = 1e6;
// The shortest wait before a failure that the view of its causes leaves off screen.
const WAIT_MIN = 1e10;

// Returns the view of the failure and of the related events shortly before it.
function failureView(trace) {
  const { time, record } = trace.failure;
  let first = trace.eventOf(record);
  let missing = EVENTS_BEFORE;
  while (first > 0 && missing > 0) {
    first -= 1;
    if (trace.messageOf[first] === NONE) {
      missing -= 1;
    }
  }
  // A filtered export may have no events at all.
  const firstTime = trace.time[first] ?? time;
  const length = Math.max(time - firstTime, reachOfRelated(trace), 1000);
  const after = Math.min(0.6 * length, trace.end - time + 0.3 * length);
  return viewOf(trace, time - 1.2 * length, time + after);
}

// Returns how far back from the failure the related events reach, ignoring distant outliers.
function reachOfRelated(trace) {
  const distances = trace.why
    .map((event) => trace.failure.time - trace.time[event])
    .filter((distance) => distance > 0)
    .sort((left, right) => left - right);
  let reach = distances.at(-1) ?? 0;
  // The events of programs are selected around the faults, however distant those are.
  if (trace.has_programs) {
    return reach;
  }
  let widestGap = FAR;
  for (let place = 1; place < distances.length; place += 1) {
    const gap = distances[place] / distances[place - 1];
    if (gap > widestGap) {
      reach = distances[place - 1];
      widestGap = gap;
    }
  }
  return reach;
}

// Returns the view of all events that led to the failure and the last of them, or null if there
// are none. The view includes the failure, unless a long wait precedes it.
function findCauses(trace) {
  const events = eventsBeforeWait(trace);
  if (events.length === 0) {
    return null;
  }
  const first = trace.time[events[0]];
  const last = trace.time[events.at(-1)];
  const hasLongWait = trace.failure.time - last >= Math.max(last - first, WAIT_MIN);
  const end = hasLongWait ? last : trace.failure.time;
  const margin = 0.15 * Math.max(end - first, INSTANT);
  return { view: viewOf(trace, first - margin, end + margin), event: events.at(-1), hasLongWait };
}

// Returns the related events before the failure, and before any wait for its report.
function eventsBeforeWait(trace) {
  const { time, cause } = trace.failure;
  const events = trace.why.filter((event) => trace.time[event] < time - INSTANT);
  if (cause === null) {
    return events;
  }
  // Events long after the cause and the last fault, such as periodic logs, are part of the wait.
  const faultStarts = trace.rows
    .filter(({ group }) => group === "faults")
    .flatMap((row) => readRow(row, trace).bars)
    .filter(({ style }) => style !== "faint")
    .map(({ from }) => from);
  const first = trace.time[events[0]];
  const activeFor = Math.max(cause, ...faultStarts) - first;
  return events.filter((event) => trace.time[event] - first <= Math.max(2 * activeFor, WAIT_MIN));
}
