//! Name lookup: the hosts file, and a DNS server that every machine reaches at once.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use steadfast_sim::__private::host::{addresses, host_names};
use steadfast_sim::sockets::lookup;

use super::Kernel;

/// The address of the DNS server.
pub(super) const ADDRESS: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 255, 255, 53)), 53);

const HEADER_LEN: usize = 12;

/// The type and the class of a query for an IPv4 address.
const IPV4: [u8; 4] = [0, 1, 0, 1];

/// The header's flags of an authoritative response with recursion, and its code for an unknown name.
const RESPONSE: u16 = 0x8580;
const NO_SUCH_NAME: u16 = 3;

/// A compressed name that points to the name of the question, which follows the header.
const QUESTION_NAME: u16 = 0xc000 | HEADER_LEN as u16;

/// The first question of a query.
struct Question<'a> {
    name: String,
    /// The type and the class.
    kind: [u8; 4],
    /// The whole question in its encoding, which a response repeats.
    encoded: &'a [u8],
}

impl<'a> Question<'a> {
    fn parse(query: &'a [u8]) -> Option<Self> {
        let body = query.get(HEADER_LEN..)?;
        let mut rest = body;
        let mut labels = Vec::new();
        // Each label follows its length, and a length of zero ends the name.
        loop {
            let (len, tail) = rest.split_first()?;
            let (label, tail) = tail.split_at_checked(usize::from(*len))?;
            rest = tail;
            if label.is_empty() {
                break;
            }
            labels.push(String::from_utf8_lossy(label));
        }
        let (kind, rest) = rest.split_first_chunk()?;
        Some(Self {
            name: labels.join("."),
            kind: *kind,
            encoded: &body[..body.len() - rest.len()],
        })
    }
}

/// Returns the address of a host, or of the client that the process belongs to.
fn resolve(kernel: &Kernel, name: &str) -> std::io::Result<Vec<IpAddr>> {
    let own = |error| {
        let is_own = name == kernel.program.name;
        is_own
            .then(|| vec![addresses(&kernel.runtime).0])
            .ok_or(error)
    };
    let mut found = lookup(&kernel.runtime, name).or_else(own)?;
    // The interfaces of a process host list only the IPv4 address, which comes last.
    Ok(found.pop().into_iter().collect())
}

pub(super) fn hosts_file(kernel: &Kernel) -> String {
    let mut names = host_names(&kernel.runtime);
    if !names.iter().any(|name| name == kernel.program.name) {
        names.push(kernel.program.name.to_owned());
    }
    let line = |name: &str| Some(format!("{} {name}\n", resolve(kernel, name).ok()?.first()?));
    let names = ["localhost"]
        .into_iter()
        .chain(names.iter().map(String::as_str));
    names.filter_map(line).collect()
}

/// Returns the response to a query, unless it is malformed.
pub(super) fn respond(kernel: &Kernel, query: &[u8]) -> Option<Vec<u8>> {
    let Question {
        name,
        kind,
        encoded,
    } = Question::parse(query)?;
    let found = resolve(kernel, &name).or_else(|_| resolve(kernel, &name.to_lowercase()));
    let (code, answer) = match found.as_deref() {
        Ok([IpAddr::V4(address), ..]) if kind == IPV4 => (0, Some(address_record(*address))),
        Ok(_) => (0, None),
        Err(error) => {
            // A resolver queries both types of address, and one note is enough.
            if kind == IPV4 {
                kernel.note(&error.to_string());
            }
            (NO_SUCH_NAME, None)
        }
    };
    // The query's ID, the flags, and the numbers of questions, answers and two other kinds of record.
    let id = u16::from_be_bytes(*query.first_chunk()?);
    let header = [id, RESPONSE | code, 1, answer.is_some().into(), 0, 0].map(u16::to_be_bytes);
    Some([header.as_flattened(), encoded, &answer.unwrap_or_default()].concat())
}

/// Returns the record that answers a question for an IPv4 address. It must not be cached.
fn address_record(address: Ipv4Addr) -> Vec<u8> {
    let time_to_live = 0_u32;
    let data = address.octets();
    [
        &QUESTION_NAME.to_be_bytes()[..],
        &IPV4,
        &time_to_live.to_be_bytes(),
        &(data.len() as u16).to_be_bytes(),
        &data,
    ]
    .concat()
}
