//! Name lookup: the hosts file, and a DNS server that every machine reaches at once.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Packet, PacketFlag, QCLASS, QTYPE, RCODE, ResourceRecord, TYPE};
use steadfast_sim::__private::host::{addresses, host_names};
use steadfast_sim::sockets::lookup;

use super::Kernel;
use crate::workload::Contact;

/// The address of the DNS server.
pub(super) const ADDRESS: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 255, 255, 53)), 53);

/// No response may be cached.
const TIME_TO_LIVE: u32 = 0;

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
    let query = Packet::parse(query).ok()?;
    let question = query.questions.first()?;
    let labels = question.qname.as_bytes().map(String::from_utf8_lossy);
    let name = labels.collect::<Vec<_>>().join(".");
    let is_for_ipv4 =
        question.qtype == QTYPE::TYPE(TYPE::A) && question.qclass == QCLASS::CLASS(CLASS::IN);

    let mut response = Packet::new_reply(query.id());
    response.set_flags(
        PacketFlag::AUTHORITATIVE_ANSWER
            | PacketFlag::RECURSION_DESIRED
            | PacketFlag::RECURSION_AVAILABLE,
    );
    response.questions.push(question.clone());
    let found = resolve(kernel, &name).or_else(|_| resolve(kernel, &name.to_lowercase()));
    match found.as_deref() {
        Ok([IpAddr::V4(address), ..]) if is_for_ipv4 => {
            let data = RData::A((*address).into());
            let record = ResourceRecord::new(question.qname.clone(), CLASS::IN, TIME_TO_LIVE, data);
            response.answers.push(record);
        }
        Ok(_) => {}
        Err(error) => {
            // A resolver queries both types of address, and one note is enough.
            if is_for_ipv4 {
                kernel.note(&error.to_string());
            }
            kernel.on_contact(Contact::Attempted);
            *response.rcode_mut() = RCODE::NameError;
        }
    }
    response.build_bytes_vec_compressed().ok()
}
