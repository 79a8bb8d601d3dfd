"use strict";

// The index that stands for no event or no message.
const NONE = -1;
// The lane number of events that belong to no node or client.
const WORLD = 0;

// The run embedded in the page. Events are stored as numeric columns, so long runs load fast.
class Trace {
  constructor(data) {
    Object.assign(this, data);
    const { records, times, at, said, places, sentences } = data.events;
    [this.nameStart, this.nameEnd, this.numberMark] = data.marks;
    this.count = times.length;
    this.time = new Float64Array(this.count);
    this.record = new Float64Array(this.count);
    this.node = new Int32Array(this.count);
    this.firstNumber = new Uint32Array(this.count);
    this.parts = sentences.map(([, text]) => text.split(this.numberMark));
    const nodeOf = places.map(([, lane]) => lane);
    let time = 0;
    let number = 0;
    for (let event = 0; event < this.count; event += 1) {
      time += times[event];
      this.time[event] = time;
      this.node[event] = nodeOf[at[event]];
      this.firstNumber[event] = number;
      number += this.parts[said[event]].length - 1;
    }
    let event = 0;
    for (const [first, count] of records) {
      for (let record = first; record < first + count; record += 1) {
        this.record[event] = record;
        event += 1;
      }
    }
    this.readMessages(data.messages);
    this.laneNames = new Map([...data.lanes.nodes, ...data.lanes.clients]);
    this.assignOperationsToClients();
    this.domains = [...new Set(sentences.map(([domain]) => domain))].sort();
    this.failureEvent = this.findFailure();
    // The events that led to the failure, and with them the failure itself.
    this.related = new Set(this.why);
    if (this.related.size > 0 && this.failureEvent !== NONE) {
      this.related.add(this.failureEvent);
    }
    this.lines = null;
    this.names = null;
  }

  readMessages(messages) {
    this.sent = new Uint32Array(messages.length);
    this.ended = new Uint32Array(messages.length);
    this.delivery = messages.map(([, , delivery]) => delivery);
    // The message that an event belongs to.
    this.messageOf = new Int32Array(this.count).fill(NONE);
    let sent = 0;
    messages.forEach(([difference, took], message) => {
      sent += difference;
      this.sent[message] = sent;
      this.ended[message] = sent + took;
      this.messageOf[sent] = message;
      this.messageOf[sent + took] = message;
    });
  }

  // A client runs on no node, so the records of its operations have none. This moves them to its lane.
  assignOperationsToClients() {
    for (const { group, node, path, bars } of this.rows) {
      if (group !== "clients" || node !== null) {
        continue;
      }
      // A row of operations is named `client (history)`.
      const client = this.lanes.clients.find(([, name]) => path[0].startsWith(`${name} (`));
      if (!client) {
        continue;
      }
      const [lane] = client;
      const records = bars.flatMap(([, invocation, , completion]) => [invocation, completion]);
      for (const event of records.map((record) => this.findRecord(record))) {
        if (event !== NONE) {
          this.node[event] = lane;
        }
      }
    }
  }

  findFailure() {
    if (!this.failure || this.count === 0) {
      return NONE;
    }
    // In a filtered export, the nearest record may be unrelated to the failure.
    return this.selected ? this.findRecord(this.failure.record) : this.eventOf(this.failure.record);
  }

  // Returns the event at the other end of an event's message, or NONE if it has no message.
  otherEnd(event) {
    const message = this.messageOf[event] ?? NONE;
    if (message === NONE) {
      return NONE;
    }
    return event === this.sent[message] ? this.ended[message] : this.sent[message];
  }

  domain(event) {
    return this.events.sentences[this.events.said[event]][0];
  }

  place(event) {
    const [name, lane] = this.events.places[this.events.at[event]];
    const isMovedToClient = lane !== this.node[event];
    return isMovedToClient ? this.laneNames.get(this.node[event]) : name;
  }

  // Returns the text of an event, with marks around names.
  marked(event) {
    const parts = this.parts[this.events.said[event]];
    let text = parts[0];
    let number = this.firstNumber[event];
    for (let part = 1; part < parts.length; part += 1) {
      text += this.events.numbers[number] + parts[part];
      number += 1;
    }
    return text;
  }

  text(event) {
    return this.marked(event).replaceAll(this.nameStart, "").replaceAll(this.nameEnd, "");
  }

  // The search index: the place and the text of each event, in lower case.
  searchable() {
    this.lines ??= Array.from({ length: this.count }, (_, event) =>
      `${this.place(event)} ${this.text(event)}`.toLowerCase());
    return this.lines;
  }

  // The events that mention each subject.
  subjects() {
    if (this.names) {
      return this.names;
    }
    this.names = new Map();
    const add = (name, event) => {
      const events = this.names.get(name);
      if (!events) {
        this.names.set(name, [event]);
      } else if (events.at(-1) !== event) {
        events.push(event);
      }
    };
    for (let event = 0; event < this.count; event += 1) {
      if (this.domain(event) === "net") {
        continue;
      }
      for (const part of this.marked(event).split(this.nameStart).slice(1)) {
        add(part.split(this.nameEnd, 1)[0], event);
      }
    }
    return this.names;
  }

  // Returns the event index of a record, or of the next record on the page.
  eventOf(record) {
    let event = Math.min(lowerBound(this.record, record), this.count - 1);
    // The events of programs have the number of the record that follows them.
    while (this.record[event + 1] === record) {
      event += 1;
    }
    return event;
  }

  // Returns the event index of a record, or NONE if the page omits the record.
  findRecord(record) {
    const event = this.eventOf(record);
    return this.record[event] === record ? event : NONE;
  }

  // Returns whether an event is a record. An event of a program has no number of its own.
  isRecord(event) {
    return this.record[event + 1] !== this.record[event];
  }
}

// Returns the first position in a sorted array whose value is at least `value`.
function lowerBound(sorted, value) {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < value) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

// Formats a time as traces do: `+1.500000000s`.
function clock(nanoseconds) {
  const seconds = Math.floor(nanoseconds / 1e9);
  return `+${seconds}.${String(nanoseconds - seconds * 1e9).padStart(9, "0")}s`;
}

// Formats a duration with at most four significant digits.
function duration(nanoseconds) {
  const units = [["s", 1e9], ["ms", 1e6], ["µs", 1e3], ["ns", 1]];
  const [unit, size] = units.find(([, size]) => nanoseconds >= size) ?? units[3];
  return `${Number((nanoseconds / size).toPrecision(4))} ${unit}`;
}
