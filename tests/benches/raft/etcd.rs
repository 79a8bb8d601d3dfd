//! Three processes of etcd.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use crate::certificates::Certificates;
use crate::grpc::{Channel, Content, field, put};
use crate::load::{Figures, Load, drive, sleep};
use crate::{ELECTION, HEARTBEAT, Result, VALUE_LEN};

/// Timeout for the first leader election.
const START_LIMIT: Duration = Duration::from_secs(20);

struct Member {
    process: Child,
    address: String,
}

/// A running cluster. Dropping it kills its processes and removes their files.
pub(crate) struct Cluster {
    members: Vec<Member>,
    tls: TlsConnector,
    /// The tasks that drive the connections.
    tasks: JoinSet<()>,
    _files: (TempDir, Certificates),
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            // It may have been killed before.
            drop(member.process.kill());
            drop(member.process.wait());
        }
    }
}

/// Returns currently unused ports.
fn free_ports(count: usize) -> Result<Vec<u16>> {
    let bind = |_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
    let held = (0..count).map(bind).collect::<Result<Vec<_>, _>>()?;
    let port = |listener: &TcpListener| Ok(listener.local_addr()?.port());
    held.iter().map(port).collect()
}

impl Cluster {
    /// Starts three processes and waits for a leader.
    pub(crate) async fn start(program: &Path) -> Result<Self> {
        let files = TempDir::new()?;
        let ports = free_ports(6)?;
        let certificates = Certificates::new()?;
        let authority = certificates.authority();
        let url = |port: u16| format!("https://127.0.0.1:{port}");
        let peers: Vec<String> = (0..3)
            .map(|member| format!("m{member}={}", url(ports[member])))
            .collect();
        let mut members = Vec::new();
        for (member, port) in ports[3..].iter().enumerate() {
            let name = format!("m{member}");
            let [certificate, key] = certificates.issue(&name, &["127.0.0.1"])?;
            let process = Command::new(program)
                .env_clear()
                .args(["--name", &name, "--log-level", "error"])
                .arg("--data-dir")
                .arg(files.path().join(&name))
                .args(["--listen-peer-urls", &url(ports[member])])
                .args(["--initial-advertise-peer-urls", &url(ports[member])])
                .args(["--listen-client-urls", &url(*port)])
                .args(["--advertise-client-urls", &url(*port)])
                .args(["--initial-cluster", &peers.join(",")])
                .args(["--initial-cluster-state", "new"])
                .args(["--client-cert-auth", "--peer-client-cert-auth"])
                .args(["--trusted-ca-file".as_ref(), authority.as_os_str()])
                .args(["--peer-trusted-ca-file".as_ref(), authority.as_os_str()])
                .args(["--cert-file".as_ref(), certificate.as_os_str()])
                .args(["--peer-cert-file".as_ref(), certificate.as_os_str()])
                .args(["--key-file".as_ref(), key.as_os_str()])
                .args(["--peer-key-file".as_ref(), key.as_os_str()])
                .args(["--heartbeat-interval", &HEARTBEAT.as_millis().to_string()])
                .args(["--election-timeout", &ELECTION.as_millis().to_string()])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?;
            let address = format!("127.0.0.1:{port}");
            members.push(Member { process, address });
        }
        let mut cluster = Self {
            members,
            tls: certificates.client()?,
            tasks: JoinSet::new(),
            _files: (files, certificates),
        };
        let limit = Instant::now() + START_LIMIT;
        while cluster.leader().await.is_err() {
            if Instant::now() > limit {
                return Err("etcd elected no leader".into());
            }
            sleep(HEARTBEAT).await;
        }
        Ok(cluster)
    }

    /// Returns the index of the leader.
    pub(crate) async fn leader(&mut self) -> Result<usize> {
        for member in 0..self.members.len() {
            let channel = self.channel(member).await?;
            let status = channel
                .call("/etcdserverpb.Maintenance/Status", &[])
                .await?;
            let header = match field(&status, 1) {
                Some(Content::Bytes(header)) => field(header, 2),
                Some(Content::Number(_)) | None => None,
            };
            match (header, field(&status, 4)) {
                (Some(Content::Number(id)), Some(Content::Number(leader))) if id == leader => {
                    return Ok(member);
                }
                _ => {}
            }
        }
        Err("there is no leader".into())
    }

    /// Opens a connection to a member.
    pub(crate) async fn channel(&mut self, member: usize) -> Result<Channel> {
        let address = self.members[member].address.clone();
        Channel::connect(&address, &self.tls, &mut self.tasks).await
    }

    /// Kills a member.
    pub(crate) fn kill(&mut self, member: usize) -> Result<()> {
        Ok(self.members[member].process.kill()?)
    }
}

/// Commits one write.
pub(crate) async fn write(channel: &Channel, key: &str) -> Result<()> {
    let message = put(key.as_bytes(), &[7; VALUE_LEN]);
    let response = channel.call("/etcdserverpb.KV/Put", &message).await;
    response.map(drop)
}

/// Clients per connection. etcd is slower here with more connections.
const CLIENTS_PER_CHANNEL: usize = 16;

/// Measures writes at the leader.
pub(crate) async fn writes(program: &Path, load: Load) -> Result<Figures> {
    let mut cluster = Cluster::start(program).await?;
    let leader = cluster.leader().await?;
    let mut channels = Vec::new();
    for _ in 0..load.clients.div_ceil(CLIENTS_PER_CHANNEL) {
        channels.push(cluster.channel(leader).await?);
    }
    drive(load, |client| {
        let channel = channels[client % channels.len()].clone();
        move |key: String| {
            let channel = channel.clone();
            async move { write(&channel, &key).await }
        }
    })
    .await
}
