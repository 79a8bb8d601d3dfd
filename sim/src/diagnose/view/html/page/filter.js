// The filter: the criteria that an event must meet to be listed.

// The filter that lists every event. Filters are replaced, never modified.
const NO_FILTER = Object.freeze({ search: "", subject: "", domains: [], nodes: [], related: false });

// Returns the criteria that a filter sets, as pairs of its field and a test of an event.
function criteriaOf(trace, { search, subject, domains, nodes, related }) {
  const criteria = [];
  if (related) {
    criteria.push(["related", (event) => trace.related.has(event)]);
  }
  if (domains.length > 0) {
    criteria.push(["domains", (event) => domains.includes(trace.domain(event))]);
  }
  if (nodes.length > 0) {
    criteria.push(["nodes", (event) => nodes.includes(trace.node[event])]);
  }
  if (subject.trim() !== "") {
    const events = eventsAbout(trace, subject.trim());
    criteria.push(["subject", (event) => events.has(event)]);
  }
  if (search.trim() !== "") {
    const tests = search.trim().toLowerCase().split(/\s+/).map((word) => wordTest(trace, word));
    criteria.push(["search", (event) => tests.every((test) => test(event))]);
  }
  return criteria;
}

// Returns the test for one word of a search. Times and record numbers match only with their
// prefix, because almost every time contains any given digit.
function wordTest(trace, word) {
  const lines = trace.searchable();
  if (/^\d+$/.test(word)) {
    const wholeNumber = new RegExp(`(?<!\\d)${word}(?!\\d)`);
    return (event) => wholeNumber.test(lines[event]);
  }
  const isInText = (event) => lines[event].includes(word);
  if (/^#\d+$/.test(word)) {
    const record = trace.findRecord(Number(word.slice(1)));
    return (event) => event === record || isInText(event);
  }
  if (/^\+\d/.test(word)) {
    return (event) => clock(trace.time[event]).startsWith(word) || isInText(event);
  }
  return isInText;
}

// Matches like `--subject`: a whole name, or whole segments of one.
function eventsAbout(trace, subject) {
  const segmentsOf = (name) => `/${name.replaceAll(":", "/")}/`;
  const wanted = segmentsOf(subject);
  const events = new Set();
  for (const [name, about] of trace.subjects()) {
    if (segmentsOf(name).includes(wanted)) {
      about.forEach((event) => events.add(event));
    }
  }
  return events;
}

// Returns the filter without the criteria that hide an event.
function relaxedFor(trace, filter, event) {
  let relaxed = filter;
  for (const [field, test] of criteriaOf(trace, filter)) {
    if (!test(event)) {
      relaxed = { ...relaxed, [field]: NO_FILTER[field] };
    }
  }
  return relaxed;
}

// The events that pass a filter, in order. A line is a position among them.
class Listing {
  constructor(trace, filter) {
    const criteria = criteriaOf(trace, filter);
    this.isFiltered = criteria.length > 0;
    // The diagram always highlights the related events, so that criterion alone hides nothing there.
    this.filtersDiagram = criteria.some(([field]) => field !== "related");
    this.events = [];
    this.isListed = new Uint8Array(trace.count);
    for (let event = 0; event < trace.count; event += 1) {
      if (criteria.every(([, test]) => test(event))) {
        this.events.push(event);
        this.isListed[event] = 1;
      }
    }
  }

  get length() {
    return this.events.length;
  }

  has(event) {
    return this.isListed[event] === 1;
  }

  // Returns the line of an event or of the next listed one, or `length` if there is neither.
  lineOf(event) {
    return lowerBound(this.events, event);
  }

  // Returns the listed event after (1) or before (-1) an event, or NONE at the end of the list.
  // From an event that is not listed, the search wraps around, so that a step always reaches a match.
  neighbour(event, direction) {
    const line = this.lineOf(event);
    if (this.has(event)) {
      return this.events[line + direction] ?? NONE;
    }
    if (direction > 0) {
      return this.events[line] ?? this.events[0] ?? NONE;
    }
    return this.events[line - 1] ?? this.events.at(-1) ?? NONE;
  }
}
